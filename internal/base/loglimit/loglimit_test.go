package loglimit

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A tally is a slog.Handler that counts the lines, and the events that they stand for.
type tally struct {
	mu            sync.Mutex // guards the fields below
	lines, events int64
}

func (*tally) Enabled(context.Context, slog.Level) bool { return true }
func (c *tally) WithAttrs([]slog.Attr) slog.Handler     { return c }
func (c *tally) WithGroup(string) slog.Handler          { return c }

func (c *tally) Handle(_ context.Context, r slog.Record) error {
	events := int64(1)
	for a := range r.Attrs {
		if a.Key == "repeated" {
			events = a.Value.Int64()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines++
	c.events += events
	return nil
}

func (c *tally) counts() (lines, events int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lines, c.events
}

func TestLastingConditionCostsFewLines(t *testing.T) {
	const seconds = 1800
	for name, c := range map[string]struct {
		perSecond int
		mostLines int64
		write     func(log *slog.Logger, second, i int)
	}{
		"one device from ever new ports": {1, 12, func(log *slog.Logger, second, _ int) {
			log.With("address", fmt.Sprint("10.0.0.7:", 40000+second)).Info("refused", "request", second)
		}},
		"a temporary file": {1, 12, func(log *slog.Logger, second, _ int) {
			log.Error("cannot save", "err", fmt.Errorf("write checkpoint.%d.new: no space", 70_000_000+second))
		}},
		"forty wills": {40, 110, func(log *slog.Logger, _, i int) { log.With("session", i).Warn("will is not published") }},
		"never the same": {5, 610, func(log *slog.Logger, second, i int) {
			log.Warn(fmt.Sprint("cannot write file ", second), "client", i)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got tally
				log := slog.New(New(&got))
				for second := range seconds {
					for i := range c.perSecond {
						c.write(log, second, i)
					}
					time.Sleep(time.Second)
				}
				time.Sleep(maxPeriod)
				if lines, events := got.counts(); lines > c.mostLines || events != int64(seconds*c.perSecond) {
					t.Errorf("%d lines stand for %d events; want at most %d for %d", lines, events, c.mostLines, seconds*c.perSecond)
				}
			})
		})
	}
}

func TestOneClientDoesNotHideAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got tally
		h := New(&got)
		log := slog.New(h)
		for range 1000 {
			log.Info("refused", "client", "d:acme00:pump1:10001")
		}
		log.Info("refused", "client", "d:acme00:pump1:10002")
		if lines, _ := got.counts(); lines != maxSame+1 {
			t.Errorf("%d lines, want %d", lines, maxSame+1)
		}
		h.Flush()
		if _, events := got.counts(); events != 1001 {
			t.Errorf("after Flush, the lines stand for %d events", events)
		}
	})
}
