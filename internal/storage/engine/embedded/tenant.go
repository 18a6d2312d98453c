package embedded

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A tenant holds the state that an organisation's partitions share in an engine: the limits.
type tenant struct {
	limits    atomic.Pointer[quota.Limits]
	local     atomic.Pointer[[]*org]       // the slice does not change
	elsewhere atomic.Pointer[engine.Usage] // in other engines; nil: nothing

	// counting is held to change local, and to reserve room for a retained message. It is taken before org.retained.
	counting sync.Mutex
}

func (t *tenant) enrol(o *org) {
	t.counting.Lock()
	defer t.counting.Unlock()
	all := []*org{o}
	if before := t.local.Load(); before != nil {
		all = append(all, *before...)
	}
	t.local.Store(&all)
}

// partitions returns those of the organisation's partitions that are in this engine.
func (t *tenant) partitions() []*org {
	if all := t.local.Load(); all != nil {
		return *all
	}
	return nil
}

// others adds up usage over the organisation's other partitions.
func (o *org) others(usage func(*org) engine.Usage) (sum engine.Usage) {
	if o.layout.Load().Count <= 1 {
		return sum
	}
	if elsewhere := o.elsewhere.Load(); elsewhere != nil {
		sum = *elsewhere
	}
	for _, other := range *o.local.Load() {
		if other != o {
			sum.Add(usage(other))
		}
	}
	return sum
}

func (o *org) usage() engine.Usage {
	return engine.Usage{
		Sessions: o.persistent.Load(), Subscriptions: o.subs.Load(),
		Queued: o.queued.Load(), QueuedBytes: o.queuedBytes.Load(),
		Retained: o.retainedCount.Load(), RetainedBytes: o.retainedBytes.Load(),
		Yielding: o.yielding.queued.Load(), YieldingBytes: o.yielding.queuedBytes.Load(),
		Longest: o.longest.Load(), LongestBytes: o.largest.Load(),
	}
}

// reservedRetained includes the retained messages that are on their way to disk.
func (o *org) reservedRetained() engine.Usage {
	o.retained.Lock()
	defer o.retained.Unlock()
	return engine.Usage{Retained: o.retained.count, RetainedBytes: o.retained.bytes}
}

// weight is 1 for the part by which a session is counted, and 0 for its other parts.
func (s *session) weight() int64 { return s.o.weightOf(s.role()) }

func (o *org) weightOf(role engine.Role) int64 {
	if role == engine.Member || role == engine.Independent && o.partition != 0 {
		return 0
	}
	return 1
}

// filterWeight is 1 in the first partition that has a subscription, and 0 in the others.
func (o *org) filterWeight(f topic.Filter) int64 {
	if o.layout.Load().Matching(f).First() != o.partition {
		return 0
	}
	return 1
}

// countedSubs returns how many of the session's subscriptions count in this partition.
func (s *session) countedSubs() (n int64) {
	if s.part == nil {
		return int64(s.subs.len())
	}
	for sub := range s.subs.all {
		n += s.o.filterWeight(sub.filter)
	}
	return n
}

// countSessions counts the sessions and subscriptions anew, since their weights depend on the layout.
func (o *org) countSessions() {
	var sessions, persistent, subs int64
	for _, s := range o.sessions {
		sessions += s.weight()
		subs += s.countedSubs()
		if s.persistent {
			persistent += s.weight()
		}
	}
	o.total.Store(sessions)
	o.persistent.Store(persistent)
	o.subs.Store(subs)
}

// SetElsewhere tells the engine the usage of the partitions in other engines, by organisation.
func (e *Engine) SetElsewhere(usage map[auth.OrgID]engine.Usage) {
	for id, u := range usage {
		found, ok := e.orgs.Load(engine.PartitionOf(id, 0))
		if !ok {
			continue
		}
		t := found.(*org).tenant
		t.elsewhere.Store(&u)
		for _, o := range t.partitions() {
			if o.layout.Load().Count > 1 && (o.overrun.Load() || o.isOverLimits()) {
				e.loop.enqueue(orgTrimming{o})
			}
		}
	}
}

// Loads implements engine.Partitions.
func (e *Engine) Loads(context.Context) (all []engine.Load, _ error) {
	for _, v := range e.orgs.Range {
		o := v.(*org)
		layout := *o.layout.Load()
		if layout.Count > 1 {
			all = append(all, engine.Load{
				Org: o.name, Partition: o.partition, Layout: layout, Preparing: o.preparing.Load(),
				Usage: o.usage(), Endings: o.endingCount.Load(), Traffic: o.meter.read(layout, time.Now()),
			})
		}
	}
	return all, nil
}
