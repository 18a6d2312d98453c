package history

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	// awaitFor bounds the wait for a recorder that is behind.
	awaitFor = 2 * time.Second
	// maxWaiters is how many callers an intake holds. There is one for each partition and each service that reads events.
	maxWaiters = 256
)

// AwaitDevices returns when the messages that have arrived so far have registered their
// devices, or after two seconds. Other readers of events call it before they give up on a device.
func (s *Service) AwaitDevices(ctx context.Context, org auth.OrgID) {
	found, running := s.running.Load(org)
	if !running {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, awaitFor)
	defer cancel()
	r := found.(*recorder)
	var waits sync.WaitGroup
	defer waits.Wait()
	for _, in := range r.local {
		waits.Go(func() { in.await(ctx) })
	}
	for _, d := range r.remote {
		l := d.link.Load()
		if l == nil || r.stream.Load() == nil {
			continue
		}
		if conn := l.conn.Load(); conn != nil {
			waits.Go(func() { _, _ = callAwait.Call(ctx, conn, none{}) }) // a failure is like a wait that runs out
		}
	}
}

func (in *intake) await(ctx context.Context) {
	done := make(chan struct{})
	select {
	case in.waiters <- done:
	default:
		return // it has been behind for a long time
	}
	in.consumer.Wake()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// releaseWaiters lets the first n callers of AwaitDevices go on.
func (in *intake) releaseWaiters(n int) {
	for range n {
		close(<-in.waiters)
	}
}
