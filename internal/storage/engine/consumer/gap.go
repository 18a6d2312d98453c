package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	// markEvery is how often the mark advances. All Consumers do that at the same moment, and so share commits.
	markEvery = 10 * time.Second
	// quietAfter is how long after its last message with QoS 0 a Consumer counts as no longer receiving any.
	quietAfter = time.Hour
)

// A Gap is a period in which messages with QoS 0 may have been lost, because a process or a link failed.
type Gap struct{ From, To time.Time }

// String rounds the period outwards, to seconds.
func (g Gap) String() string {
	to := g.To.Add(time.Second - 1)
	return "from " + g.From.UTC().Format(time.DateTime) + " to " + to.UTC().Format(time.DateTime) + " UTC"
}

// Name distinguishes a gap from others, so that their alerts are not merged.
func (g Gap) Name() string { return g.From.UTC().Format("2 Jan 15:04:05 UTC") }

// A guard detects gaps. While messages with QoS 0 arrive, it keeps a mark in the engine that says up to when they
// are handled. Release removes the mark, so a Consumer that finds one knows that its predecessor crashed.
type guard struct {
	wake    background.Signal
	running sync.WaitGroup
	cancel  context.CancelFunc // nil: it has not started
	id      engine.SessionID

	mu  sync.Mutex // guards gap
	gap Gap        // not reported yet. Without From there is no gap, and without To the gap is still open.
}

func (g *guard) pending() Gap {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.gap
}

// earlier returns the earlier of the times that are not zero.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// noteInterruption begins a gap: the buffer is intact, but the messages on their way to it are lost.
func (c *Consumer) noteInterruption() {
	last, lately := c.buffer.lastReceived()
	if !lately {
		return
	}
	c.guard.mu.Lock()
	defer c.guard.mu.Unlock()
	c.guard.gap = Gap{From: earlier(c.guard.gap.From, last)}
}

// hold makes s the Consumer's session, which ends a gap.
func (c *Consumer) hold(s *session) {
	c.held.Store(s)
	if c.keeper == nil {
		return
	}
	g := &c.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.cancel == nil {
		ctx, cancel := context.WithCancel(context.Background())
		g.cancel, g.id = cancel, s.claim.ID
		g.gap.From = earlier(g.gap.From, s.Unsaved)
		g.running.Go(func() { c.keepMark(ctx, s.Unsaved) })
	}
	if !g.gap.From.IsZero() && g.gap.To.IsZero() {
		g.gap.To = time.Now()
	}
	g.wake.Notify()
}

// keepMark reports gaps and keeps the engine's mark up to date, until ctx ends.
func (c *Consumer) keepMark(ctx context.Context, marked time.Time) {
	g := &c.guard
	var due <-chan time.Time
	var markedIn *session // a different session may be in a different engine
	for {
		select {
		case <-g.wake:
		case <-due:
		case <-ctx.Done():
			return
		}
		c.reportGap(ctx)
		since := earlier(g.pending().From, c.buffer.unsavedSince(time.Now()))
		if since.IsZero() && marked.IsZero() {
			continue
		}
		due = time.After(time.Until(time.Now().Truncate(markEvery).Add(markEvery)))
		s := c.held.Load()
		if c.Lost() != nil || s == markedIn && since.Equal(marked) {
			continue
		}
		// The loop reports an engine that fails, and an engine of an earlier release keeps no mark.
		if c.keeper.MarkUnsaved(ctx, g.id, since) == nil {
			marked, markedIn = since, s
		}
	}
}

func (c *Consumer) reportGap(ctx context.Context) {
	g := &c.guard
	gap := g.pending()
	if gap.To.IsZero() || c.cfg.Missed(ctx, gap) != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gap == gap {
		g.gap = Gap{}
	}
}
