package consumer_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/consumer"
)

// A watched engine tells when a mark is stored, and may refuse to requeue.
type watched struct {
	engine.Managed
	marked atomic.Bool
	full   bool
}

func (w *watched) MarkUnsaved(ctx context.Context, id engine.SessionID, since time.Time) error {
	err := w.Managed.MarkUnsaved(ctx, id, since)
	if err == nil {
		w.marked.Store(!since.IsZero())
	}
	return err
}

func (w *watched) Requeue(ctx context.Context, id engine.SessionID, all []engine.Message) error {
	if w.full {
		return engine.ErrDiskFull
	}
	return w.Managed.Requeue(ctx, id, all)
}

func openKeeping(t *testing.T, e engine.Engine) (*consumer.Consumer, chan consumer.Gap) {
	gaps := make(chan consumer.Gap, 10)
	c := open(t, consumer.Config{Engine: e, Ordered: true, Missed: func(_ context.Context, g consumer.Gap) error {
		gaps <- g
		return nil
	}}, durable)
	t.Cleanup(c.Abandon)
	return c, gaps
}

func release(t *testing.T, c *consumer.Consumer, wantLost int, told bool) {
	c.Release(t.Context(), func(lost int) bool {
		if lost != wantLost {
			t.Errorf("%d lost, want %d", lost, wantLost)
		}
		return told
	})
}

func TestReleaseKeepsQoS0InOrder(t *testing.T) {
	local := remotetest.Open(t)
	e := &watched{Managed: remotetest.Serve(t, local).Client(t)}
	c, _ := openKeeping(t, e)
	publish(t, local, 0, "first")
	arrived := time.Now().UnixMilli()
	require.Eventually(t, 8*time.Second, "the mark is stored", e.marked.Load)
	var releasing sync.WaitGroup
	releasing.Go(func() { release(t, c, 0, true) })
	want := "first"
	for i := range 900 {
		publish(t, local, 0, strconv.Itoa(i))
		want += " " + strconv.Itoa(i)
	}
	releasing.Wait()
	if e.marked.Load() {
		t.Error("the mark is left")
	}
	name, err := topic.ParseName("a")
	require.OK(t, err)
	local.Publish(t.Context(), &engine.Message{Org: owner.Org, Topic: name, Retain: true, Payload: []byte("retained")}, nil)

	next, _ := openKeeping(t, local)
	publish(t, local, 0, "live")
	_, err = next.Consume(t.Context(), func(ctx context.Context, b *consumer.Batch) error {
		for entry := range b.All(ctx) {
			if m := entry.Message; m.QoS != 0 || m.Received == 0 || m.Received > arrived {
				t.Errorf("the message has changed: %+v", m)
			}
			break
		}
		b.PutBack(1)
		return nil
	})
	require.OK(t, err)
	expect(t, next, want+" retained live")
}

func TestGap(t *testing.T) {
	for _, cause := range []string{"crash", "untold loss", "broken link"} {
		t.Run(cause, func(t *testing.T) {
			local := remotetest.Open(t)
			host := remotetest.Serve(t, local)
			e := &watched{Managed: host.Client(t), full: true}
			c, gaps := openKeeping(t, e)
			before := time.Now().Truncate(time.Millisecond)
			publish(t, local, 0, "1")
			after := time.Now()
			require.Eventually(t, 8*time.Second, "the mark is stored", e.marked.Load)
			switch cause {
			case "crash":
				c.Abandon()
				_, gaps = openKeeping(t, e)
				require.Eventually(t, 8*time.Second, "the gap is not reported again", func() bool { return !e.marked.Load() })
			case "untold loss":
				release(t, c, 1, false)
				_, gaps = openKeeping(t, e)
			case "broken link":
				host.Down()
				require.Eventually(t, 8*time.Second, "the session is lost", func() bool { return c.Lost() != nil })
				host.Up()
				require.Eventually(t, 8*time.Second, "it is back", func() bool { return c.Open(t.Context(), durable, filters) == nil })
			}
			require.Eventually(t, 8*time.Second, "the gap is reported", func() bool { return len(gaps) == 1 })
			if g := <-gaps; g.From.Before(before) || g.From.After(after) || g.To.Before(after) {
				t.Errorf("the gap is %v to %v, and the message came at %v", g.From, g.To, after)
			}
		})
	}
}

func TestOtherSessionsKeepNoQoS0(t *testing.T) {
	e := remotetest.Open(t)
	open(t, consumer.Config{Engine: e}, durable)
	if err := e.Requeue(t.Context(), durable.ID, nil); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("Requeue: %v", err)
	}
}

func TestPostponedQoS0IsPartOfTheGap(t *testing.T) {
	e := &watched{Managed: remotetest.Open(t)}
	c, _ := openKeeping(t, e)
	publish(t, e, 0, "1")
	first := time.Now()
	publish(t, e, 1, "2")
	_, err := c.Consume(t.Context(), func(ctx context.Context, b *consumer.Batch) error {
		payloads(ctx, b)
		b.Postpone()
		return nil
	})
	require.OK(t, err)
	require.Eventually(t, 8*time.Second, "the mark is stored", e.marked.Load)
	c.Rewind()
	expect(t, c, "2") // the Handler has the other one
	c.Abandon()
	_, gaps := openKeeping(t, e)
	if g := <-gaps; g.From.After(first) {
		t.Errorf("the gap begins at %v, and the message came at %v", g.From, first)
	}
}
