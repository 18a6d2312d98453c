package broker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// When the outbound budget is exceeded, clients give way in this order until an eighth of it is free:
//
//  1. Stalled clients, those that have been stalled longest first. A client on a slow link can look
//     stalled, so those that hold only a small part of an equal share are not counted here.
//  2. The others, those that hold most first.
//
// In both rounds, the next client is taken from the organisation that uses most. So an organisation
// cannot displace another's readers by opening many connections that read a little.
//
// A client first loses its waiting QoS 0 messages. The rest of its memory is freed by ending its connection.
// That step is ranked separately, by those remaining bytes alone.

const (
	// stallTime is how long a client may read nothing before it counts as stalled.
	stallTime = time.Second
	// smallShare is the divisor of an equal share of the budget. All clients below the result hold at most an eighth of the budget together.
	smallShare = 8
)

// An eviction is one way to free memory.
type eviction struct {
	conn     *conn
	end      bool // end the connection; otherwise drop its QoS 0 messages
	bytes    int  // counted as if no other client shared its messages
	progress quota.Moment
}

// evictions are those of one round, by organisation.
type evictions map[*tenant][]eviction

// reclaim frees memory if the budget is exceeded. No connection's out.mu may be held.
func (b *outboundBudget) reclaim() {
	if b.used.Load() <= b.limit {
		return
	}
	b.reclaiming.Lock()
	defer b.reclaiming.Unlock()
	if b.used.Load() <= b.limit {
		return
	}
	stalled, others := b.rank()
	b.evict(stalled)
	b.evict(others)
}

// tight reports whether reclaim has more to free.
func (b *outboundBudget) tight() bool { return b.used.Load() > b.limit-b.limit/8 }

// rank returns the two rounds, each in the order of eviction.
func (b *outboundBudget) rank() (stalled, others evictions) {
	usedBy := map[*tenant]int64{}
	b.mu.Lock()
	holders := slices.Collect(maps.Keys(b.holders))
	for _, c := range holders {
		usedBy[c.tenant] = c.tenant.outboundBytes
	}
	b.mu.Unlock()

	stalled, others = evictions{}, evictions{}
	now := quota.Now()
	for _, c := range holders {
		c.out.mu.Lock()
		all, droppable := c.out.kept(), c.out.waitingQoS0
		c.out.mu.Unlock()
		progress := quota.Moment(c.out.progress.Load())
		small := int64(all) <= b.limit/smallShare/int64(len(holders)) || usedBy[c.tenant] <= b.limit/smallShare/int64(len(usedBy))
		round := others
		if !small && time.Duration(now-progress) >= stallTime {
			round = stalled
		}
		if droppable > 0 {
			round[c.tenant] = append(round[c.tenant], eviction{conn: c, bytes: all, progress: progress})
		}
		if all > droppable {
			round[c.tenant] = append(round[c.tenant], eviction{conn: c, end: true, bytes: all - droppable, progress: progress})
		}
	}
	for _, list := range stalled {
		slices.SortFunc(list, func(x, y eviction) int {
			return cmp.Or(cmp.Compare(x.progress, y.progress), cmp.Compare(y.bytes, x.bytes))
		})
	}
	for _, list := range others {
		slices.SortFunc(list, func(x, y eviction) int { return cmp.Compare(y.bytes, x.bytes) })
	}
	return stalled, others
}

// evict carries out a round, as far as is needed.
func (b *outboundBudget) evict(round evictions) {
	for len(round) > 0 && b.tight() {
		t := b.largestOf(round)
		next := round[t][0]
		round[t] = round[t][1:]
		if len(round[t]) == 0 {
			delete(round, t)
		}
		next.conn.giveWay(next.end)
	}
}

// largestOf returns the organisation of a round that uses most of the budget.
func (b *outboundBudget) largestOf(round evictions) *tenant {
	b.mu.Lock()
	defer b.mu.Unlock()
	var largest *tenant
	for t := range round {
		if largest == nil || t.outboundBytes > largest.outboundBytes {
			largest = t
		}
	}
	return largest
}

// giveWay ends the connection, or drops its oldest QoS 0 messages while the budget is tight.
// The limit event's value is what the client held, because that was its limit at this moment.
func (c *conn) giveWay(end bool) {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	kept := o.kept()
	if o.end != nil || kept == 0 {
		return
	}
	if end {
		c.endBehindLocked(kept, "the server has no memory left for messages that wait, and this client is stalled or furthest behind")
		return
	}
	c.requeueOrderedLocked()
	defer c.drainLocked() // sends those that are not dropped
	var dropped int64
	drop := func(w waiting) bool {
		if w.d.QoS > 0 || !c.b.outbound.tight() {
			return false
		}
		if dropped == 0 {
			c.reportNotReceived(&w.m.Message)
		}
		c.releaseWaitingLocked(&w)
		dropped++
		return true
	}
	o.pendingQoS0 = slices.Clone(slices.DeleteFunc(o.pendingQoS0, drop)) // the clone frees the unused capacity
	o.held = slices.Clone(slices.DeleteFunc(o.held, drop))
	if dropped > 0 {
		c.b.metrics.dropSlow.Add(uint64(dropped))
		o.droppedTotal += dropped
		c.noteLimit(quota.ClientOutbound, int64(kept), quota.Dropped, dropped)
	}
}

// endBehindLocked ends the connection of a client that has fallen behind by more than limit bytes.
func (c *conn) endBehindLocked(limit int, why string) {
	c.noteEndedBehind(limit)
	c.endLocked(ending{code: mqtt.QuotaExceeded, msg: why, urgent: true})
}

// noteEndedBehind counts a connection that was ended for falling behind, and reports it to the client's owner.
func (c *conn) noteEndedBehind(limit int) {
	c.b.metrics.dropSlow.Add(1)
	c.noteLimit(quota.ClientOutbound, int64(limit), quota.Ended, 1)
}
