package embedded

import (
	"context"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// subscribe is what Subscribe does.
type subscribe struct {
	waiter
	h      *handle
	subs   []engine.Subscription
	became []engine.Subscribed
	scans  bool // some of them want retained messages queued
}

// Subscribe adds or replaces subscriptions, and queues retained messages.
func (h *handle) Subscribe(ctx context.Context, subs []engine.Subscription) ([]engine.Subscribed, error) {
	for i := range subs {
		if subs[i].QoS > 2 || subs[i].Filter.String() == "" {
			return nil, errs.E(errs.Invalid, "a subscription needs a filter and a QoS of 0, 1 or 2")
		}
	}
	l := h.s.o.e.loop
	op := &subscribe{waiter: newWaiter(), h: h, subs: subs, became: make([]engine.Subscribed, len(subs))}
	if err := l.do(ctx, op, op.waiter); err != nil {
		l.enqueue(&endBackfill{waiter: newWaiter(), h: h}) // it may have begun scans
		return nil, err
	}
	if !op.scans {
		return op.became, nil
	}
	err := h.backfill(ctx)
	if ctx.Err() != nil {
		return nil, ctx.Err() // the loop may still be writing what became of them
	}
	if errors.Is(err, engine.ErrClosed) {
		return nil, err
	}
	return op.became, err
}

func (c *subscribe) run(l *loop) {
	s := c.h.s
	if !c.h.held() {
		c.result <- engine.ErrLost
		return
	}
	if err := l.e.health.refusal(); err != nil && s.persistent {
		c.result <- err
		return
	}
	if err := c.room(); err != nil {
		c.result <- err
		return
	}
	if s.subs.many == nil {
		s.subs.few = slices.Grow(s.subs.few, max(0, min(len(c.subs), fewSubs)-len(s.subs.few)))
	}
	for i := range c.subs {
		in := c.subs[i]
		when := in.Retained
		in.Retained = engine.RetainedNever
		existed := l.subscribe(s, in)
		c.became[i].Existed = existed
		wanted := when == engine.RetainedAlways || when == engine.RetainedIfNew && !existed
		if !wanted || !s.persistent || in.Group != "" {
			continue
		}
		if in.QoS == 0 {
			l.stopScan(s, in.Filter) // its holder sends them all
			continue
		}
		c.scans, c.became[i].Queued = true, true
		scan := s.startScan(in)
		scan.became, scan.holder = &c.became[i], c.h
	}
	if s.persistent {
		l.wait(c)
	} else {
		c.result <- nil
	}
}

// room returns nil if the organisation may have the subscriptions that are not
// there yet.
func (c *subscribe) room() error {
	s := c.h.s
	most := s.o.limits.Load().Get(quota.OrgSubscriptions)
	left := most - s.o.subs.Load() - s.o.others((*org).usage).Subscriptions
	if left >= int64(len(c.subs)) {
		return nil
	}
	fresh := map[subName]struct{}{}
	for i := range c.subs {
		name := subName{c.subs[i].Group, c.subs[i].Filter.String()}
		if s.subs.get(name) == nil && s.o.filterWeight(c.subs[i].Filter) > 0 {
			fresh[name] = struct{}{}
		}
	}
	if n := int64(len(fresh)); n > 0 && n > left {
		return quota.Exceeded(quota.OrgSubscriptions, most)
	}
	return nil
}

// subscribe puts one subscription into effect and keeps it. It is in effect
// before it is durable; who asked for it hears of it when it is both.
func (l *loop) subscribe(s *session, in engine.Subscription) (existed bool) {
	name := subName{in.Group, in.Filter.String()}
	old := s.subs.get(name)
	if old != nil && old.subscription() == in {
		return true // clients subscribe again whenever they connect
	}
	l.enter(s, in, old)
	if s.persistent {
		l.storeSub(s, in)
	}
	return old != nil
}

// storeSub writes the record of a subscription.
func (l *loop) storeSub(s *session, in engine.Subscription) {
	in = s.asStored(in)
	l.key = subKey(l.key[:0], s.o.id, s.number, subName{in.Group, in.Filter.String()})
	l.value = appendSub(l.value[:0], &in)
	l.building.set(l.key, l.value)
}

// enter puts a subscription into effect, in place of old if that is not nil.
func (l *loop) enter(s *session, in engine.Subscription, old *sub) {
	n := newSub(s, in)
	if in.Group != "" {
		s.o.join(n, in.Group, old)
		l.retryStranded(s)
	} else {
		s.o.addSub(n, old)
	}
	s.subs.put(n)
	if old == nil {
		s.o.subs.Add(s.o.filterWeight(in.Filter))
		s.noteSubscribed(in.Filter)
	}
}

// unsubscribe is what Unsubscribe does.
type unsubscribe struct {
	waiter
	h       *handle
	name    subName
	existed bool
}

// Unsubscribe removes a subscription.
func (h *handle) Unsubscribe(ctx context.Context, f topic.Filter, group string) (bool, error) {
	op := &unsubscribe{waiter: newWaiter(), h: h, name: subName{group, f.String()}}
	if err := h.s.o.e.loop.do(ctx, op, op.waiter); err != nil {
		return false, err
	}
	return op.existed, nil
}

func (c *unsubscribe) run(l *loop) {
	s := c.h.s
	if !c.h.held() {
		c.result <- engine.ErrLost
		return
	}
	if err := l.failed(); err != nil && s.persistent {
		c.result <- err
		return
	}
	if old := s.subs.get(c.name); old != nil {
		c.existed = true
		l.unsubscribe(s, old)
	}
	if s.persistent {
		l.wait(c)
	} else {
		c.result <- nil
	}
}

func (l *loop) unsubscribe(s *session, old *sub) {
	if old.group == nil {
		l.stopScan(s, old.filter)
	}
	s.subs.remove(old.name())
	s.o.removeSub(old)
	s.noteUnsubscribed(old.filter)
	s.o.subs.Add(-s.o.filterWeight(old.filter))
	if s.persistent {
		l.key = subKey(l.key[:0], s.o.id, s.number, old.name())
		l.building.delete(l.key)
	}
}

// Pack moves the subscription trees into compact memory. Call it when the server is quiet.
func (e *Engine) Pack() {
	for _, o := range e.orgs.Range {
		o.(*org).tree.Pack()
	}
}
