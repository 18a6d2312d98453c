package consumer

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	releaseTime  = 3 * time.Second // for the engine to take the buffer
	unmarkTime   = time.Second
	requeueBytes = 1 << 20 // in one call
)

// Abandon ends a Consumer for good, and saves nothing.
func (c *Consumer) Abandon() {
	c.Stop()
	if c.guard.cancel != nil {
		c.guard.cancel()
	}
	c.guard.running.Wait()
}

// Release permanently ends a Consumer with Config.Missed, and leaves its messages to the next Consumer: it releases
// the session, and moves the buffer to the queue. It takes a few seconds at most, whether or not ctx has ended.
//
// It passes report the number of messages that it could not save, and report says whether the owner
// has been told of all losses. If not, the next Consumer reports a gap.
func (c *Consumer) Release(ctx context.Context, report func(lost int) (told bool)) {
	c.Abandon()
	if c.guard.cancel == nil {
		lost, _ := c.Buffered()
		report(lost)
		return
	}
	ctx = context.WithoutCancel(ctx)
	lost, closed := c.requeue(ctx)
	_, lately := c.buffer.lastReceived()
	if !report(lost) || !closed && !lately {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, unmarkTime)
	defer cancel()
	for engine.Away(c.keeper.MarkUnsaved(ctx, c.guard.id, c.guard.pending().From)) {
		if !sleep.For(ctx, unmarkTime/10) {
			return
		}
	}
}

// requeue closes the session and empties the buffer. It tries each message once, so that none is queued twice.
func (c *Consumer) requeue(ctx context.Context) (lost int, closed bool) {
	ctx, cancel := context.WithTimeout(ctx, releaseTime)
	defer cancel()
	if s := c.held.Swap(nil); s != nil && s.life.Err() == nil {
		err := s.Session.Close(ctx, engine.Close{Expiry: s.claim.Expiry, Requeues: true})
		closed = err == nil
		if engine.Interrupted(err) || ctx.Err() != nil {
			c.noteInterruption()
		}
	}
	for {
		waiting := c.buffer.waiting()
		if len(waiting) == 0 {
			return 0, closed
		}
		n := 0
		for size := 0; n < len(waiting) && size < requeueBytes; n++ {
			size += sizeOf(&waiting[n])
		}
		if ctx.Err() != nil || c.keeper.Requeue(ctx, c.guard.id, waiting[:n]) != nil {
			return len(waiting), closed
		}
		c.buffer.release(n)
	}
}
