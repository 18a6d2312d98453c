package consumer

import (
	"context"
	"errors"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Step is one pass of the loop: a call of Consume, and whatever its owner does around that.
// It reports whether more may be waiting.
type Step func(context.Context) (more bool, err error)

// Consume hands one batch to handle or, unless the Consumer is ordered, one of each kind.
// It reports whether more may be waiting.
func (c *Consumer) Consume(ctx context.Context, handle Handler) (more bool, err error) {
	if c.held.Load() == nil && c.cfg.Reclaim != nil {
		if err := c.cfg.Reclaim(ctx); err != nil {
			return false, err
		}
	}
	s := c.held.Load()
	if s == nil {
		return false, nil // it is no longer wanted
	}
	if c.cfg.Ordered {
		both := Batch{session: s, source: fromBoth}
		return both.run(ctx, handle)
	}
	buffered := Batch{session: s, source: fromBuffer}
	moreBuffered, err := buffered.run(ctx, handle)
	if err != nil {
		return false, err
	}
	queued := Batch{session: s, source: fromQueue}
	moreQueued, err := queued.run(ctx, handle)
	return moreBuffered || moreQueued, err
}

// Start runs step in a goroutine: at once, whenever messages arrive, and after a pause if it fails.
// The context of step ends with ctx, with Stop and, without Config.Reclaim, with the session.
// A Consumer that was stopped may be started again.
func (c *Consumer) Start(ctx context.Context, step Step) {
	ctx, cancel := context.WithCancel(ctx)
	c.cancel = cancel
	s := c.held.Load()
	c.loop.Go(func() {
		if s != nil && c.cfg.Reclaim == nil {
			unwatch := context.AfterFunc(s.life, cancel)
			defer unwatch()
		}
		c.run(ctx, step)
	})
}

// Stop ends the loop, if it runs, and waits for it. The session and the buffer stay.
func (c *Consumer) Stop() {
	c.cancel()
	c.loop.Wait()
}

// Wake makes an idle loop take a step. It does not wait.
func (c *Consumer) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *Consumer) run(ctx context.Context, step Step) {
	var outage engine.Outage
	for ctx.Err() == nil {
		wasHeld := c.held.Load() != nil
		more, err := step(ctx)
		if outage.Note(err) && ctx.Err() == nil {
			c.cfg.Report(err)
		}
		switch {
		case errors.Is(err, engine.ErrLost) && c.cfg.Reclaim != nil:
			c.held.Store(nil)
			if !wasHeld { // only the first new claim is immediate
				sleep.For(ctx, engine.RetryAfter)
			}
		case engine.Away(err):
			sleep.For(ctx, engine.RetryAfter)
		case err != nil:
			sleep.For(ctx, c.cfg.RetryAfter)
		case !more:
			c.idle(ctx)
		}
	}
}

func (c *Consumer) idle(ctx context.Context) {
	select {
	case <-c.wake:
		sleep.For(ctx, c.cfg.Linger)
	case <-ctx.Done():
	}
}
