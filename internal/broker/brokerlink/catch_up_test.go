package brokerlink

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
)

func TestWhenAllAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFront(FrontConfig{})
		f.broker = new(broker.Broker)
		complete := pong{Backlog: &backlog{Complete: true}}
		expect := func(when string, p pong, all bool) {
			synctest.Wait()
			if reason := f.whyCheckAll(p); (reason != "") != all {
				t.Errorf("%s: the reason is %q", when, reason)
			}
		}
		changes, applied := f.Changes(t.Context()), make(chan none)
		expect("before the broker's loop", complete, true)
		go func() {
			for range changes {
				<-applied
			}
		}()
		expect("idle", complete, false)
		expect("control of an earlier release", pong{}, true)
		expect("incomplete", pong{Backlog: new(backlog)}, true)
		expect("missed by control", pong{Backlog: complete.Backlog, Missed: true}, true)
		f.update(func() { f.announce(make([]auth.Change, 1), false) })
		expect("during a change", complete, true)
		close(applied)
		expect("after it", complete, false)
		f.update(func() { f.announce(make([]auth.Change, maxChanges+1), false) })
		expect("after an overflow", complete, true)
	})
}

// A control without a log may have let clients in, so the cursor from before it is void.
func TestCursorIsOfTheLatestLease(t *testing.T) {
	f := NewFront(FrontConfig{Log: slog.New(slog.DiscardHandler)})
	f.broker = new(broker.Broker)
	at := catchup.Position{Seq: 7, Tag: 1}
	for _, want := range []catchup.Cursor{{Told: at, Newest: at}, {}} {
		f.extend(new(uplink), pong{Cursor: want}, time.Hour)
		if got := f.cursorFor(new(uplink)); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
