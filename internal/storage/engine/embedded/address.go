package embedded

import (
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An admission is the outcome of offering a message to one queue.
type admission byte

const (
	admitted    admission = iota // room is reserved
	passedOver                   // the session may not receive it
	noRoom                       // it is dropped for this session, and counted
	endsSession                  // the loop ends the session, unless there is room by then
	refused                      // nobody gets it
)

// admit reserves room for a message in the session's queue, or says why not.
func (s *session) admit(m *engine.Message, size int64) (admission, fullness) {
	permission := s.recipient.Load().permits(m.From, m.Topic)
	if permission == forbidden {
		return passedOver, fullNot
	}
	if s.isBeyondOrg(m) {
		return noRoom, fullNot
	}
	why := s.reserve(size)
	switch {
	case why == fullNot:
		return admitted, fullNot
	case permission == doubtful:
		return passedOver, fullNot
	case s.dropOldest.Load() && size > s.mostBytes.Load() && !s.route:
		return noRoom, why // dropping all the others would not help
	case s.dropOldest.Load():
		s.forceRoom(size) // the queue is trimmed once the message is durable
		return admitted, fullNot
	case s.endWhenFull.Load():
		return endsSession, why
	case !m.NeverRefused:
		return refused, why
	case full(&s.count, &s.bytes, 1, size, headroom*s.most.Load(), headroom*s.mostBytes.Load()) == fullNot:
		return admitted, fullNot
	}
	return noRoom, why
}

// isBeyondOrg reports whether the organisation has used up its headroom, for a message that its limits would not refuse.
func (s *session) isBeyondOrg(m *engine.Message) bool {
	o := s.o
	if s.givesWay() {
		return o.overrun.Load()
	}
	if !m.NeverRefused || s.route {
		return false
	}
	limits, used := o.limits.Load(), o.usage()
	return used.Queued-used.Yielding >= headroom*limits.Get(quota.OrgQueue) ||
		used.QueuedBytes-used.YieldingBytes >= headroom*limits.Get(quota.OrgQueueBytes)
}

// headroom is the multiple of its limits up to which a queue, or an organisation, takes messages that cannot be refused.
const headroom = 2

// address decides who gets the message, and reserves room in every queue that must keep it.
// If one of them refuses, it reserves none.
func (p *publication) address(to *match, m *engine.Message) error {
	p.live, p.sender = to.live, m.From
	p.restrictions = p.o.restrictions.Load()
	err := p.addressSessions(to.kept, m)
	for i := 0; i < len(to.groups) && err == nil; i++ {
		err = p.addressGroup(to.groups[i], m)
	}
	if err == nil {
		p.yielding, err = p.o.reserveFor(p.kept, p.size, m.NeverRefused)
		p.noteOrgFull(err)
	}
	if err != nil {
		p.unreserveSessions()
	}
	return err
}

// addressSessions addresses persistent sessions. As long as each of them queues the message, p.kept
// is a prefix of their list and not a copy.
func (p *publication) addressSessions(sessions []target, m *engine.Message) error {
	if m.QoS == 0 {
		p.more = slices.Clip(sessions)
		return nil
	}
	for i, t := range sessions {
		if t.qos == 0 {
			p.more = append(p.more, t)
			continue
		}
		outcome, why := t.s.admit(m, p.size)
		if outcome == admitted && len(p.kept) == i {
			p.kept = sessions[: i+1 : i+1]
			continue
		}
		if err := p.add(t, outcome, why, m); err != nil {
			return err
		}
	}
	return nil
}

// chooseAttempts limits how often a group chooses a member again when other publishers use up the room that it has found.
const chooseAttempts = 4

// addressGroup addresses one member of a group.
func (p *publication) addressGroup(g *group, m *engine.Message) error {
	for attempt := 1; ; attempt++ {
		to, standing := g.choose(m, p.from.session())
		if to == nil {
			return nil
		}
		if !to.queues(m) {
			p.more = append(p.more, to.asTarget())
			return nil
		}
		outcome, why := to.s.admit(m, p.size)
		if outcome == admitted || standing >= memberFull || attempt == chooseAttempts {
			return p.add(to.asTarget(), outcome, why, m)
		}
	}
}

// add records the result of admit for a target.
func (p *publication) add(t target, outcome admission, why fullness, m *engine.Message) error {
	switch outcome {
	case admitted:
		p.kept = append(p.kept, t)
		p.shared = p.shared || t.group != nil
	case noRoom:
		p.missed = append(p.missed, missedDrop{s: t.s, why: why, published: p.received})
	case endsSession:
		p.crowded = append(p.crowded, t)
		p.shared = p.shared || t.group != nil
	case refused:
		t.s.noteRefusedPublisher(why, m.From, p.from.session())
		return t.s.refuse(why)
	}
	return nil
}

// recheckRights takes the message back from sessions that have lost the right to it since it was addressed.
// A publisher addresses outside the loop, so new rights can overtake its message, and their search of the queue
// then misses it. An entry of a group is still written, and is given to another member by a new search.
func (p *publication) recheckRights() {
	if p.restrictions == p.o.restrictions.Load() {
		return
	}
	kept := make([]target, 0, len(p.kept)) // p.kept may be shared with other publications
	for _, t := range p.kept {
		if t.s.recipient.Load().permits(p.sender, p.topic) == forbidden {
			if t.group == nil {
				t.s.unreserve(p.size)
				p.o.unreserveFor([]target{t}, p.size)
				continue
			}
			t.s.unchecked, t.s.sharesUnchecked = true, true
		}
		kept = append(kept, t)
	}
	p.kept = kept
}

// countMissed counts the message as dropped for the sessions that had no room.
func (p *publication) countMissed() {
	for _, drop := range p.missed {
		p.o.e.loop.follow(drop)
	}
}

// unreserve gives back the room that address has reserved.
func (p *publication) unreserve() {
	p.o.unreserveFor(p.kept, p.size)
	p.unreserveSessions()
}

func (p *publication) unreserveSessions() {
	for i := range p.kept {
		p.kept[i].s.unreserve(p.size)
	}
	p.kept = nil
}
