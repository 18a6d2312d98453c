package embedded

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A backfill is the retained messages that are on their way to a persistent session. The loop owns it.
//
// They go through the queue, so that each is sent again until it is acknowledged. But there may be more than the
// queue holds, so they fill at most a third of it. When acknowledgements have brought it below a sixth, the
// holder is woken, and its next Read queues more. The rest of the queue stays free for new messages.
//
// A client that subscribes again replaces its scan. The new one starts when the client has acknowledged the
// last message of the old one, so the queue never has two copies for one filter.
//
// A paused scan outlives its connection. After a restart, it begins again with the first topic.
type backfill struct {
	s     *session
	scans map[topic.Filter]*scan
	order []*scan                        // the order in which they run; it may include some that are no longer in scans
	last  map[topic.Filter]engine.Offset // the latest entry that was queued for each filter

	noRoomAt int64 // the length of the queue when the last attempt found no room; 0: it did find some
}

const (
	fillUpTo  = 3 // retained messages are queued up to 1/fillUpTo of a queue's limits
	fillBelow = 6 // and again when the queue is below 1/fillBelow of them
)

// startScan adds the scan of a subscription, in place of one with the same filter.
func (s *session) startScan(sub engine.Subscription) *scan {
	if s.backfill == nil {
		s.backfill = &backfill{s: s, scans: map[topic.Filter]*scan{}, last: map[topic.Filter]engine.Offset{}}
	}
	b := s.backfill
	c := &scan{s: s, sub: sub, done: map[string]struct{}{}, after: b.last[sub.Filter]}
	if sub.ID != 0 {
		c.ids = []uint32{sub.ID}
	}
	if old := b.scanOf(sub.Filter); old != nil {
		c.stored = old.stored
	}
	b.scans[sub.Filter] = c
	b.order = append(b.order, c)
	b.tidy()
	return c
}

// scanOf returns the scan of a filter, or nil. b may be nil.
func (b *backfill) scanOf(f topic.Filter) *scan {
	if b == nil {
		return nil
	}
	return b.scans[f]
}

func (b *backfill) isOver(c *scan) bool { return b.scans[c.sub.Filter] != c }

// tidy removes finished scans from b.order: from its front, and from anywhere once they are the majority.
func (b *backfill) tidy() {
	for len(b.order) > 0 && b.isOver(b.order[0]) {
		b.order[0] = nil
		b.order = b.order[1:]
	}
	if len(b.order) > 2*len(b.scans) {
		b.order = slices.DeleteFunc(b.order, b.isOver)
	}
}

// stopScan ends the scan of a filter, if there is one.
func (l *loop) stopScan(s *session, f topic.Filter) {
	c := s.backfill.scanOf(f)
	if c == nil {
		return
	}
	delete(s.backfill.scans, f)
	s.backfill.tidy()
	if sub := s.subs.get(subName{filter: f.String()}); c.stored && sub != nil {
		l.storeSub(s, sub.subscription())
	}
}

// storeScan notes in the record of its subscription that a scan is unfinished.
func (l *loop) storeScan(c *scan) {
	if sub := c.s.subs.get(subName{filter: c.sub.Filter.String()}); !c.stored && sub != nil {
		c.stored = true
		l.storeSub(c.s, sub.subscription())
	}
}

// asStored returns a subscription with Retained set if its scan has to survive a restart.
func (s *session) asStored(sub engine.Subscription) engine.Subscription {
	if c := s.backfill.scanOf(sub.Filter); c != nil && c.stored && sub.Group == "" {
		sub.Retained = engine.RetainedAlways
	}
	return sub
}

// next returns the first scan that does not wait for an earlier one, or nil. b may be nil.
func (b *backfill) next() *scan {
	if b == nil {
		return nil
	}
	for _, c := range b.order {
		if !b.isOver(c) && (c.after == 0 || b.s.isRemoved(c.after)) {
			return c
		}
	}
	return nil
}

// precede makes each unfinished scan handle the topic of a publication before the publication is queued. b may be nil.
func (b *backfill) precede(l *loop, p *publication) {
	if b == nil {
		return
	}
	for _, c := range b.order {
		if !b.isOver(c) {
			c.precede(l, p)
		}
	}
}

// isDue reports whether the holder should queue more now. It forgets a backfill that is complete. b may be nil.
func (b *backfill) isDue() bool {
	if b == nil {
		return false
	}
	s := b.s
	if len(b.scans) == 0 && s.cursor.count == 0 {
		s.backfill = nil
		return false
	}
	low := s.cursor.count <= s.most.Load()/fillBelow && s.cursor.bytes <= s.mostBytes.Load()/fillBelow
	return low && !b.stuck() && s.holder.Load() != nil && b.next() != nil
}

// stuck reports whether the last attempt found no room, and the queue has not become shorter since.
func (b *backfill) stuck() bool { return b.noRoomAt > 0 && b.s.cursor.count >= b.noRoomAt }

// backfillDue wakes the holder of a session after a batch, so that it queues more retained messages.
type backfillDue struct{ s *session }

func (d backfillDue) run(l *loop) { l.touch(d.s) }

func (d backfillDue) finish(l *loop, err error) {
	if err == nil && d.s.backfill.isDue() {
		d.s.backfillDue.Store(true)
		l.wakeUp(d.s)
	}
}

// reserveForRetained reserves room for a retained message. An empty queue always accepts one, so that a scan
// finishes whatever the limits are.
func (s *session) reserveForRetained(size int64, urgent bool) bool {
	empty := s.count.Load() == 0
	part := int64(fillUpTo)
	if urgent {
		part = 1
	}
	switch {
	case empty:
		s.forceRoom(size)
	case s.o.overrun.Load(), full(&s.count, &s.bytes, 1, size, s.most.Load()/part, s.mostBytes.Load()/part) != fullNot:
		return false
	}
	yielding, err := s.o.reserveFor([]target{{s: s}}, size, empty)
	if err != nil {
		s.unreserve(size)
		return false
	}
	s.o.yielding.add(-yielding, -yielding*size) // the batch counts it
	return true
}

// backfill runs the session's scans as far as there is room. It returns when what they have queued is durable.
func (h *handle) backfill(ctx context.Context) error {
	l := h.s.o.e.loop
	var failure error
	var finished *scan
	for failure == nil {
		step := &nextScan{waiter: newWaiter(), h: h, finished: finished}
		failure = l.do(ctx, step, step.waiter)
		if failure != nil || step.scan == nil {
			break
		}
		finished = step.scan
		failure = finished.run(ctx, h, step.upto)
	}
	end := &endBackfill{waiter: newWaiter(), h: h, noRoom: errors.Is(failure, errNoRoom)}
	err := l.do(ctx, end, end.waiter)
	if failure != nil && !end.noRoom {
		return failure
	}
	return err
}

// continueBackfill is backfill for Read. A full disk must not keep a queue from being read, so it is tried again later.
func (h *handle) continueBackfill(ctx context.Context) error {
	s := h.s
	s.backfillDue.Store(false)
	if s.o.layout.Load().Paused {
		return nil // retained messages are moving; see endPause
	}
	if !errors.Is(s.o.e.health.refusal(), engine.ErrDiskFull) {
		if err := h.backfill(ctx); !errors.Is(err, engine.ErrDiskFull) {
			return err
		}
	}
	time.AfterFunc(spaceCheck, func() { s.o.e.loop.enqueue(backfillDue{s}) })
	return nil
}

// nextScan ends a scan that has come to its last topic, and finds the one to run next.
type nextScan struct {
	waiter
	h        *handle
	finished *scan // nil: none

	scan *scan // nil: none can run
	upto string
}

func (n *nextScan) run(l *loop) {
	s := n.h.s
	if !n.h.held() {
		n.result <- engine.ErrLost
		return
	}
	if n.finished != nil && n.finished == s.backfill.scanOf(n.finished.sub.Filter) {
		l.stopScan(s, n.finished.sub.Filter)
	}
	n.scan = s.backfill.next()
	if n.scan != nil {
		n.upto = n.scan.upto
	}
	n.result <- nil
}

// endBackfill pauses the scans that are left. Its result comes when what they queued is durable.
type endBackfill struct {
	waiter
	h      *handle
	noRoom bool
}

func (e *endBackfill) run(l *loop) {
	s := e.h.s
	if b := s.backfill; b != nil && !s.gone {
		for _, c := range b.scans {
			if c.became != nil && c.holder == e.h {
				c.became.Direct++ // the topics that it has not seen may have some
				c.became, c.holder = nil, nil
			}
			l.storeScan(c)
		}
		b.noRoomAt = 0
		if e.noRoom {
			b.noRoomAt = s.cursor.count
		}
		l.touch(s)
	}
	if !e.h.held() {
		e.result <- engine.ErrLost
		return
	}
	l.wait(e)
}
