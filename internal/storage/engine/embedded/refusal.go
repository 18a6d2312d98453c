package embedded

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// refusals are how often a session had no room, as far as the limit log does not
// know yet: publishers may come upon a full queue very often.
type refusals struct {
	count, bytes atomic.Int64 // by the limit that was reached
	noted        atomic.Int64 // when the limit log was told last, in seconds
}

// refuse notes that a message found no room in the queue of s, and returns what
// its publisher is told.
func (s *session) refuse(why fullness) error {
	r := &s.refused
	l, value := s.limitOf(why)
	if why == fullCount {
		r.count.Add(1)
	} else {
		r.bytes.Add(1)
	}
	now := time.Now().Unix()
	if last := r.noted.Load(); last != now && r.noted.CompareAndSwap(last, now) {
		s.noteRefusals()
	}
	return errs.Wrap(errs.Exhausted, fmt.Errorf("%w: %w", engine.ErrQueueFull, quota.Exceeded(l, value)),
		"the queue of a receiver is full")
}

// limitOf returns the limit of the session that was reached, and its value.
func (s *session) limitOf(why fullness) (quota.Limit, int64) {
	if why == fullCount {
		return quota.ClientQueue, s.most.Load()
	}
	return quota.ClientQueueBytes, s.mostBytes.Load()
}

// noteRefusals tells the limit log what it does not know yet.
func (s *session) noteRefusals() {
	s.note(fullCount, quota.Refused, s.refused.count.Swap(0))
	s.note(fullBytes, quota.Refused, s.refused.bytes.Swap(0))
}

// note lets the owner of the session see that its queue was full.
func (s *session) note(why fullness, o quota.Outcome, n int64) {
	l, value := s.limitOf(why)
	s.noteLimit(l, value, o, n)
}

// noteLimit lets the owner of the session see that it has reached a limit n times.
func (s *session) noteLimit(l quota.Limit, value int64, o quota.Outcome, n int64) {
	if n == 0 {
		return
	}
	s.o.e.limitLog.Add(s.limitEvent(l, value, o, n))
}

func (s *session) limitEvent(l quota.Limit, value int64, o quota.Outcome, n int64) quota.Event {
	return quota.Event{
		Org: string(s.o.name), Principal: s.id.Owner.String(), Client: s.id.Client,
		Limit: l, Value: value, Outcome: o, Count: n,
	}
}

// noteRefusedPublisher lets the owner see whose message the session's full queue has refused. from may be nil.
func (s *session) noteRefusedPublisher(why fullness, publisher auth.Principal, from *session) {
	l, value := s.limitOf(why)
	event := s.o.refusalOf(publisher, from, l, value)
	event.FullOwner, event.FullClient = s.id.Owner.String(), s.id.Client
	s.o.e.limitLog.Add(event)
}

// refusalOf returns the event of a publisher whose message a limit has refused. from may be nil.
func (o *org) refusalOf(publisher auth.Principal, from *session, l quota.Limit, value int64) quota.Event {
	event := quota.Event{Org: string(o.name), Principal: publisher.String(), Limit: l, Value: value, Outcome: quota.Refused}
	if from != nil {
		event.Client, _, _ = strings.Cut(from.id.Client, "\x00") // what follows only tells connections of one name apart
	}
	return event
}

// noteOrgFull lets the owner see whose message the limits of all queues have refused, if err says so.
func (p *publication) noteOrgFull(err error) {
	if err == nil {
		return // ExceededBy allocates, and every kept message comes here
	}
	if l, value, exceeded := quota.ExceededBy(err); exceeded {
		p.o.e.loop.enqueue(orgRefusal{p.o, p.o.refusalOf(p.sender, p.from.session(), l, value)})
	}
}

// An orgRefusal is logged by the loop, which alone can find the session to name in it.
type orgRefusal struct {
	o     *org
	event quota.Event
}

// A longestQueue names the longest queue that does not give way at a limit. It is searched for once a second at most.
type longestQueue struct {
	id    engine.SessionID // zero: there is none in this engine
	limit quota.Limit
	found time.Time
}

func (r orgRefusal) run(l *loop) {
	longest := &r.o.longestFirm
	if longest.limit != r.event.Limit || time.Since(longest.found) >= time.Second {
		*longest = longestQueue{id: r.o.findLongestFirm(r.event.Limit), limit: r.event.Limit, found: time.Now()}
	}
	if longest.id != (engine.SessionID{}) {
		r.event.FullOwner, r.event.FullClient = longest.id.Owner.String(), longest.id.Client
	}
	l.e.limitLog.Add(r.event)
}

func (o *org) findLongestFirm(limit quota.Limit) (id engine.SessionID) {
	m := measures[slices.IndexFunc(measures[:], func(m measure) bool { return m.limit == limit })]
	var most int64
	for _, partition := range o.partitions() {
		for _, s := range partition.numbered {
			if !s.route && !s.givesWay() && m.of(s) > most {
				id, most = s.id, m.of(s)
			}
		}
	}
	return id
}
