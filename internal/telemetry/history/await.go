package history

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	// defaultAwaitFor bounds the wait for a recorder that is behind.
	defaultAwaitFor = 2 * time.Second
	// maxWaiters is how many callers an intake holds. There is one for each partition and each service that reads events.
	maxWaiters = 256
)

// AwaitDevices returns when the messages that have arrived so far have registered their
// devices, or after two seconds. Other readers of events call it before they give up on a device.
func (s *Service) AwaitDevices(ctx context.Context, org auth.OrgID) {
	if found, running := s.running.Load(org); running {
		r := found.(*recorder)
		if r.local != nil || r.stream.Load() != nil {
			r.await(ctx)
		}
	}
}

// awaitRecorded waits until the events that are acknowledged so far are in the store. It reports false if some may not be.
func (s *Service) awaitRecorded(ctx context.Context, org auth.OrgID) bool {
	found, running := s.tracked.Load(org)
	if !running {
		return true
	}
	r := found.(*recorder)
	complete := r.await(ctx)
	for _, d := range r.remote {
		d.buffered.Store(true) // a worker of an earlier release answers before it reports its step
	}
	return r.flush() == nil && complete
}

// await reports whether all intakes have caught up within Service.awaitFor.
func (r *recorder) await(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, r.s.awaitFor)
	defer cancel()
	err := inParallel(r.slots, func(slot *worklink.Slot) error {
		_, err := callAwait.Call(ctx, slot.Worker(), none{})
		return err
	})
	return err == nil
}

func (in *intake) await(ctx context.Context) error {
	done := make(chan struct{})
	select {
	case in.waiters <- done:
	default:
		return errors.New("the recorder has been behind for a long time")
	}
	in.consumer.Wake()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// releaseWaiters unblocks the first n callers of AwaitDevices.
func (in *intake) releaseWaiters(n int) {
	for range n {
		close(<-in.waiters)
	}
}
