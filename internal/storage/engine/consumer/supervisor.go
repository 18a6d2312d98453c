package consumer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	reconcileEvery = 10 * time.Second // in case a change was missed
	soonAfter      = 500 * time.Millisecond
	maxSyncWait    = 5 * time.Second
)

// A Supervisor decides when a service reconciles its Consumers with its stored configuration:
// after a change, after a session was lost, while the engine is away, and from time to time.
type Supervisor struct {
	wake chan struct{}
	sync chan chan struct{} // the channel is closed after the next pass
	soon atomic.Bool        // this pass has called WakeSoon
}

// NewSupervisor returns a Supervisor that does nothing until Run is called.
func NewSupervisor() *Supervisor {
	return &Supervisor{wake: make(chan struct{}, 1), sync: make(chan chan struct{})}
}

// Run calls reconcile, at once and whenever it is due, until ctx ends. It passes the errors that
// are worth logging to report.
func (s *Supervisor) Run(ctx context.Context, reconcile func(context.Context) error, report func(error)) {
	tick := time.NewTicker(reconcileEvery)
	defer tick.Stop()
	ctx, loop := health.StartLoop(ctx, health.LoopOptions{})
	defer loop.Stop()
	var outage engine.Outage
	var done chan struct{}
	for {
		err := loop.Round(func() error { return reconcile(ctx) })
		if outage.Note(err) && ctx.Err() == nil {
			report(err)
		}
		if done != nil {
			close(done)
			done = nil
		}
		var soon <-chan time.Time
		if s.soon.Swap(false) {
			soon = time.After(soonAfter)
		}
		select {
		case <-ctx.Done():
			return
		case <-soon:
		case <-tick.C:
		case <-outage.Retry():
		case <-s.wake:
		case done = <-s.sync:
		}
	}
}

// Wake asks for a pass, and does not wait.
func (s *Supervisor) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// WakeSoon lets a pass ask for another pass shortly, because it waits for something that is not an error.
func (s *Supervisor) WakeSoon() { s.soon.Store(true) }

// Sync is Await for no more than a few seconds: a stored change is found later anyway.
func (s *Supervisor) Sync(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxSyncWait)
	defer cancel()
	s.Await(ctx)
}

// Await asks for a pass, and waits for its end or that of ctx.
func (s *Supervisor) Await(ctx context.Context) {
	done := make(chan struct{})
	select {
	case s.sync <- done:
	case <-ctx.Done():
		return
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}
