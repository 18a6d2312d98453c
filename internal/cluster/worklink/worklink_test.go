package worklink_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const setNumber worklink.Method[int, int] = "test.set"

// A rig is a Slot, its worker, and a log of what has happened to them.
type rig struct {
	*worklink.Slot
	t       *testing.T
	host    worklink.Host
	leaders linktest.Leaders
	lost    chan struct{}
	refusal error // of the worker's Start

	mu  sync.Mutex // guards log
	log []string
}

func newRig(t *testing.T, remote bool) *rig {
	r := &rig{t: t}
	c := worklink.Config{Local: worker{r}, Bind: func(*worklink.Mux) func() { return func() { r.note("fence") } }}
	if remote {
		r.leaders.Serve = func(ctx context.Context, nc net.Conn) { r.host.Serve(ctx, nc, worker{r}) }
		c.Dial = r.leaders.Dial
	}
	r.Slot = worklink.NewSlot(c)
	return r
}

func (r *rig) note(event string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, event)
}

func (r *rig) take() []string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	log := r.log
	r.log = nil
	return log
}

func (r *rig) expect(want ...string) {
	r.t.Helper()
	if got := r.take(); !slices.Equal(got, want) {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func (r *rig) start() {
	r.t.Helper()
	if err := r.Start(r.t.Context()); !errors.Is(err, r.refusal) {
		r.t.Errorf("Start: %v", err)
	}
}

type worker struct{ r *rig }

func (worker) Handle(mux *worklink.Mux) {
	setNumber.Handle(mux, func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, errors.New("negative")
		}
		return n, nil
	})
}

func (w worker) Start(context.Context, worklink.Peer) (<-chan struct{}, error) {
	w.r.note("start")
	w.r.lost = make(chan struct{})
	return w.r.lost, w.r.refusal
}

func (w worker) Finish(_ context.Context, abort bool) { w.r.note(fmt.Sprint("finish ", abort)) }

func TestLifecycleIsTheSameInBothPlaces(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, remote)
			r.start()
			r.start()
			r.expect("start")
			if n, err := setNumber.Call(t.Context(), r.Worker(), 7); n != 7 || err != nil {
				t.Errorf("the call returned %d, %v", n, err)
			}
			close(r.lost)
			synctest.Wait()
			r.start()
			r.expect("finish false", "fence", "start")
			r.Stop(t.Context(), true)
			r.Stop(t.Context(), true)
			r.expect("finish true", "fence")
			r.refusal = engine.ErrLayout
			r.start()
			r.expect("start", "finish false", "fence")
		})
	}
}

func TestWorkerThatRefusesSettingsIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true)
		go r.Keep(t.Context(), func(error) {})
		r.expect("start")
		worklink.Configure(t.Context(), r.Slot, setNumber, 1)
		r.expect()
		worklink.Configure(t.Context(), r.Slot, setNumber, -1)
		if _, err := setNumber.Call(t.Context(), r.Worker(), 1); !errors.Is(err, worklink.ErrNoWorker) {
			t.Errorf("a call to the fenced worker returned %v", err)
		}
		if log := r.take(); !slices.Contains(log, "fence") {
			t.Errorf("there was no fence: %q", log)
		}
		time.Sleep(engine.RetryAfter)
		r.expect("start")
	})
}

func TestDrainedHostRunsNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true)
		r.start()
		r.host.Drain(t.Context())
		r.expect("start", "finish false")
		if r.Start(t.Context()) == nil {
			t.Error("a worker has started")
		}
	})
}
