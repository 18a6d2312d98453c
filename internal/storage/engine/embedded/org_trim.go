package embedded

import (
	"sort"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// At an organisation's limits, the queues of clients that drop their oldest messages are trimmed, the longest first.
// So only the other queues count when a publisher asks for room. The excess is trimmed after the commit.
//
// Trimming finds a level, and cuts every queue above it down to it. With queues of 90, 50 and 10 messages and an
// excess of 60, the level is 40: the first drops 50, the second 10, and the third none.

const (
	// keptForReader is how many messages a connected client keeps in any case, since it is about to read them.
	keptForReader = 32
	// trimSlack is a divisor: trimming frees an additional 1/trimSlack of a limit, so that not every commit has to scan all queues.
	trimSlack = 1000
	// trimPause is the time until the next attempt after one that has left an excess.
	trimPause = 100 * time.Millisecond
)

// givesWay reports whether the session's queue is trimmed at its organisation's limits. The server's own never are.
func (s *session) givesWay() bool {
	return s.dropOldest.Load() && s.id.Owner.Kind != auth.System
}

// recount brings the session's part of org.yielding up to date.
func (s *session) recount() {
	var count, bytes int64
	if s.givesWay() && !s.gone {
		count, bytes = s.cursor.count, s.cursor.bytes
	}
	if count == s.yielded.count && bytes == s.yielded.bytes {
		return
	}
	o := s.o
	o.yielding.add(count-s.yielded.count, bytes-s.yielded.bytes)
	s.yielded.count, s.yielded.bytes = count, bytes
	o.longest.Store(max(o.longest.Load(), count))
	o.largest.Store(max(o.largest.Load(), bytes))
}

// A measure is one of the two things by which an organisation's queues are limited.
type measure struct {
	limit   quota.Limit
	total   func(engine.Usage) int64
	longest func(engine.Usage) int64
	of      func(*session) int64
}

var measures = [...]measure{
	{
		limit:   quota.OrgQueue,
		total:   func(u engine.Usage) int64 { return u.Queued },
		longest: func(u engine.Usage) int64 { return u.Longest },
		of:      func(s *session) int64 { return s.cursor.count },
	},
	{
		limit:   quota.OrgQueueBytes,
		total:   func(u engine.Usage) int64 { return u.QueuedBytes },
		longest: func(u engine.Usage) int64 { return u.LongestBytes },
		of:      func(s *session) int64 { return s.cursor.bytes },
	},
}

// excess returns by how much the organisation, with all its partitions, is over a limit.
func (o *org) excess(m measure) int64 {
	return m.total(o.usage()) + m.total(o.others((*org).usage)) - o.limits.Load().Get(m.limit)
}

func (o *org) isOverLimits() bool { return o.excess(measures[0]) > 0 || o.excess(measures[1]) > 0 }

// checkOrg schedules an organisation to be trimmed after a batch, if it is over its limits. It checks once for each batch.
func (l *loop) checkOrg(b *batch, o *org) {
	if o.checkedIn == b.sequence {
		return
	}
	o.checkedIn = b.sequence
	if o.overrun.Load() || o.isOverLimits() {
		b.finishers = append(b.finishers, orgTrimming{o})
	}
}

// orgTrimming brings an organisation back within its limits.
type orgTrimming struct{ o *org }

// run handles an update of the usage in other partitions, which comes without a batch.
func (t orgTrimming) run(l *loop) { l.checkOrg(l.building, t.o) }

func (t orgTrimming) finish(l *loop, err error) {
	o := t.o
	if err != nil || o.trimPaused {
		o.trimMissed = true
		return
	}
	var more, left, overrun bool
	for _, m := range measures {
		excess, again := l.trimOrg(o, m)
		more = more || again
		left = left || excess > 0
		overrun = overrun || excess >= (headroom-1)*o.limits.Load().Get(m.limit)
	}
	o.overrun.Store(overrun && !more)
	if more || !left {
		return // the queue that has more to drop is in the next batch
	}
	o.trimPaused = true
	time.AfterFunc(trimPause, func() { l.enqueue(trimResumed{o}) })
}

// trimResumed ends the pause after an attempt that has left an excess.
type trimResumed struct{ o *org }

func (t trimResumed) run(l *loop) {
	t.o.trimPaused = false
	if t.o.trimMissed {
		t.o.trimMissed = false
		l.checkOrg(l.building, t.o)
	}
}

// trimOrg trims the longest queues of the organisation's partitions in this engine. It returns the excess that
// is left, and whether the next batch has to continue.
func (l *loop) trimOrg(o *org, m measure) (excess int64, more bool) {
	if o.excess(m) <= 0 {
		return 0, false
	}
	limit := o.limits.Load().Get(m.limit)
	var elsewhere engine.Usage
	if u := o.elsewhere.Load(); u != nil && o.layout.Load().Count > 1 {
		elsewhere = *u
	}
	queues, stored := o.yieldingQueues(m)
	excess = stored + m.total(elsewhere) - limit
	if excess <= 0 {
		return 0, false // the rest is only reserved so far
	}
	// A much longer queue in another engine goes first. That engine sees the same excess.
	level := max(levelFor(queues, m, excess+limit/trimSlack), m.longest(elsewhere)/2)
	for _, s := range queues {
		enough := func() bool { return m.of(s) <= level || s.holder.Load() != nil && s.cursor.count <= keptForReader }
		if enough() {
			continue
		}
		before := m.of(s)
		n, again := l.trim(s, enough)
		excess -= before - m.of(s)
		s.noteLimit(m.limit, limit, quota.Dropped, n)
		s.recount()
		more = more || again
	}
	o.measureLongest()
	return excess, more
}

// yieldingQueues returns the queues that can be trimmed in the organisation's local partitions, and the sum of all queues in them.
func (o *org) yieldingQueues(m measure) (queues []*session, stored int64) {
	for _, partition := range o.partitions() {
		for _, s := range partition.numbered {
			if !s.route {
				stored += m.of(s)
			}
			if s.givesWay() && s.cursor.count > 0 && (s.holder.Load() == nil || s.cursor.count > keptForReader) {
				queues = append(queues, s)
			}
		}
	}
	return queues, stored
}

// measureLongest finds the longest queues that can be trimmed. Between two calls, these values only rise.
func (o *org) measureLongest() {
	for _, partition := range o.partitions() {
		var count, bytes int64
		for _, s := range partition.numbered {
			count, bytes = max(count, s.yielded.count), max(bytes, s.yielded.bytes)
		}
		partition.longest.Store(count)
		partition.largest.Store(bytes)
	}
}

// levelFor returns the highest level at which cutting all queues down to it frees the excess, or 0.
func levelFor(queues []*session, m measure, excess int64) int64 {
	sizes := make([]int64, len(queues))
	var longest int64
	for i, s := range queues {
		sizes[i] = m.of(s)
		longest = max(longest, sizes[i])
	}
	return int64(sort.Search(int(longest), func(level int) bool {
		var freed int64
		for _, size := range sizes {
			freed += max(size-int64(level)-1, 0)
		}
		return freed < excess // one level higher would not be enough
	}))
}
