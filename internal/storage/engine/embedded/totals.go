package embedded

import (
	"context"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// totals are what an organisation has now. The loop writes them, but for what
// is queued: there, whatever a publisher has reserved room for counts already.
type totals struct {
	total, persistent, held, subs atomic.Int64 // sessions, and subscriptions
	retainedCount, retainedBytes  atomic.Int64 // as stored

	_ [64]byte // publishers write what follows and read what surrounds it
	queueTotals
	routes queueTotals // of the sessions of routes, to which the organisation's limits do not apply
	// yielding is the part of queueTotals that is in queues which give way. A message may count twice for a moment.
	yielding queueTotals
	_        [64]byte

	longest, largest atomic.Int64 // see measureLongest
	overrun          atomic.Bool  // trimming has left it at its headroom, so queues that give way take nothing new
}

// queueTotals count the messages in several queues.
type queueTotals struct{ queued, queuedBytes atomic.Int64 }

func (t *queueTotals) add(n, bytes int64) {
	t.queued.Add(n)
	t.queuedBytes.Add(bytes)
}

// totals returns where the session's queue is counted.
func (s *session) totals() *queueTotals {
	if s.route {
		return &s.o.routes
	}
	return &s.o.queueTotals
}

// reserveFor reserves room in the organisation for one message in the queue of each target. Only queues that
// do not give way can find none, and not even those with force. It returns how many entries it has added to yielding.
func (o *org) reserveFor(targets []target, size int64, force bool) (yielding int64, _ error) {
	var routes, firm int64
	for i := range targets {
		switch s := targets[i].s; {
		case s.route:
			routes++
		case s.givesWay():
			yielding++
		default:
			firm++
		}
	}
	if force {
		o.add(firm, firm*size)
	} else if firm > 0 {
		if err := o.reserve(firm, size); err != nil {
			return 0, err
		}
	}
	if routes > 0 {
		o.routes.add(routes, routes*size)
	}
	if yielding > 0 {
		o.yielding.add(yielding, yielding*size) // first, so that it never looks firm
		o.add(yielding, yielding*size)
	}
	return yielding, nil
}

// unreserveFor undoes reserveFor.
func (o *org) unreserveFor(targets []target, size int64) {
	for i := range targets {
		targets[i].s.totals().add(-1, -size)
	}
}

// reserve makes room for n messages of one size in the queues of an organisation, or tells which
// of its limits leaves none. What is in queues that give way counts as room.
func (o *org) reserve(n, size int64) error {
	limits := o.limits.Load()
	most, mostBytes := limits.Get(quota.OrgQueue), limits.Get(quota.OrgQueueBytes)
	room, roomBytes := most+o.yielding.queued.Load(), mostBytes+o.yielding.queuedBytes.Load()
	why := full(&o.queued, &o.queuedBytes, n, n*size, room, roomBytes)
	if why == fullNot && o.layout.Load().Count > 1 {
		// The others are counted afterwards, so that two partitions cannot both take the last room.
		others := o.others((*org).usage)
		room -= others.Queued - others.Yielding
		roomBytes -= others.QueuedBytes - others.YieldingBytes
		why = full(&o.queued, &o.queuedBytes, 0, 0, room, roomBytes)
		if why != fullNot {
			o.add(-n, -n*size)
		}
	}
	switch why {
	case fullCount:
		return quota.Exceeded(quota.OrgQueue, most)
	case fullBytes:
		return quota.Exceeded(quota.OrgQueueBytes, mostBytes)
	}
	return nil
}

// Why there is no room.
type fullness byte

const (
	fullNot fullness = iota
	fullCount
	fullBytes
)

// full adds to a count and a number of bytes, unless one would be more than it
// may be. It looks first: what is too large must not leave too little room for
// others even for a moment.
func full(count, bytes *atomic.Int64, n, size, most, mostBytes int64) fullness {
	if count.Load()+n > most {
		return fullCount
	}
	if bytes.Load()+size > mostBytes {
		return fullBytes
	}
	var f fullness
	switch c, b := count.Add(n), bytes.Add(size); {
	case c > most:
		f = fullCount
	case b > mostBytes:
		f = fullBytes
	default:
		return fullNot
	}
	count.Add(-n)
	bytes.Add(-size)
	return f
}

// Limit sets what an organisation may have.
func (e *Engine) Limit(id auth.OrgID, l quota.Limits) {
	if o, err := e.org(engine.PartitionOf(id, 0)); err == nil {
		l = l.Over(e.defaults)
		o.limits.Store(&l)
		for _, partition := range o.partitions() {
			if partition.overrun.Load() {
				e.loop.enqueue(orgTrimming{partition})
			}
		}
	}
}

// StatsIn counts what who has now.
func (e *Engine) StatsIn(ctx context.Context, partition int, who auth.Principal) (engine.Stats, error) {
	s := engine.Stats{Err: e.Health()}
	if who.Org != "" {
		o, ok := e.orgs.Load(engine.PartitionOf(who.Org, partition))
		switch {
		case !ok:
		case who.Kind == auth.AnyKind:
			o.(*org).count(&s)
		default:
			op := &counting{waiter: newWaiter(), o: o.(*org), owner: who, stats: s}
			if err := e.loop.do(ctx, op, op.waiter); err != nil {
				return engine.Stats{}, err
			}
			s = op.stats
		}
		return s, nil
	}
	e.orgs.Range(func(_, o any) bool {
		o.(*org).count(&s)
		return true
	})
	return s, nil
}

// count adds what the organisation has.
func (o *org) count(s *engine.Stats) {
	s.Sessions += o.total.Load()
	s.Persistent += o.persistent.Load()
	s.Held += o.held.Load()
	s.Subscriptions += o.subs.Load()
	s.Queued += o.queued.Load() + o.routes.queued.Load()
	s.QueuedBytes += o.queuedBytes.Load() + o.routes.queuedBytes.Load()
	s.Retained += o.retainedCount.Load()
	s.RetainedBytes += o.retainedBytes.Load()
}

// counting is what Stats does for one owner of sessions.
type counting struct {
	waiter
	o     *org
	owner auth.Principal
	stats engine.Stats
}

func (c *counting) run(*loop) {
	n := &c.stats
	for s := c.o.owners[c.owner]; s != nil; s = s.next {
		subs, queued, bytes := int64(s.subs.len()), s.count.Load(), s.bytes.Load()
		if !s.persistent {
			queued, bytes = 0, 0 // those are its tickets
		}
		n.Sessions += s.weight()
		n.Parts += 1 - s.weight()
		if s.persistent {
			n.Persistent += s.weight()
		}
		if s.holder.Load() != nil {
			n.Held += s.weight()
		}
		n.Subscriptions += s.countedSubs()
		n.Queued += queued
		n.QueuedBytes += bytes
		n.Dropped += s.dropped
		n.Most.Subscriptions = max(n.Most.Subscriptions, subs)
		n.Most.Queued = max(n.Most.Queued, queued)
		n.Most.QueuedBytes = max(n.Most.QueuedBytes, bytes)
	}
	c.result <- nil
}

// Synced counts how long it took to bring batches to disk, which every message that is
// kept has waited for at least once before it was acknowledged.
func (e *Engine) Synced() engine.Tally { return e.synced.Tally() }
