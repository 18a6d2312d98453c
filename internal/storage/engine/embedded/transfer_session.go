package embedded

import (
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// followLayout notes where the session's queue ended under its former layout. If homes move, a home forgets its
// members, which report again. Only the first call for a layout counts. It stores nothing.
func (s *session) followLayout(layout *engine.Layout) {
	if s.part == nil {
		s.part = &part{count: 1}
		if s.id.Owner.Kind == auth.System {
			s.part.Role = engine.Independent
		}
	}
	p := s.part
	if p.Version == layout.Version {
		return
	}
	p.marks = slices.DeleteFunc(p.marks, func(m engine.Mark) bool { return m.Last < s.cursor.low })
	p.marks = append(p.marks, engine.Mark{Version: p.Version, Count: p.count, Last: s.cursor.next - 1})
	p.Version, p.count = layout.Version, layout.Count
	p.waits = p.Role == engine.Independent
	if !layout.Grown() {
		p.members = 0
	}
}

// needsCopying reports whether another partition of a grown layout may lack something that this part has.
func (s *session) needsCopying(layout *engine.Layout) bool {
	if s.role() == engine.Independent {
		return true
	}
	if s.part.subscribedFor == layout.Count && s.backfill == nil { // only a transfer tells the other part that retained messages are still due
		return false
	}
	for sub := range s.subs.all {
		if layout.Matching(sub.filter) != engine.Only(s.o.partition) {
			return true
		}
	}
	return false
}

// appendTransfers adds the data of this part that the session's parts need under the new layout.
func (s *session) appendTransfers(dst []engine.Transfer) []engine.Transfer {
	layout := s.o.layout.Load()
	s.followLayout(layout)
	if layout.Grown() && !s.needsCopying(layout) {
		return dst
	}
	independent := s.role() == engine.Independent
	var needed engine.PartitionSet
	subs := map[int][]engine.Subscription{}
	for sub := range s.subs.all {
		where := layout.Matching(sub.filter)
		if independent {
			where = layout.All()
		}
		needed |= where
		for partition := range where.Each {
			subs[partition] = append(subs[partition], s.asStored(sub.subscription()))
		}
	}
	if s.hasMessages() {
		needed |= engine.Only(s.o.partition)
	}
	switch {
	case independent:
		needed = layout.All()
	case needed != 0 || s.role() == engine.Home:
		needed |= engine.Only(layout.Home(s.id))
	}

	record := s.record()
	record.part = &part{Part: s.part.Part, count: layout.Count, members: needed}
	value := record.append(nil)
	for partition := range needed.Each {
		dst = append(dst, engine.Transfer{To: partition, Value: value, Subscriptions: subs[partition]})
	}
	return dst
}

// acceptSession adds a transfer to the session's part here, which it creates if need be.
func (l *loop) acceptSession(o *org, t engine.Transfer) error {
	r, err := parseSession(t.Value)
	if err != nil {
		return err
	}
	if r.part == nil || r.id.Owner.Org != o.name {
		return fmt.Errorf("%w: the session is another's", errRecord)
	}
	layout := o.layout.Load()
	independent := r.part.Role == engine.Independent
	id := r.id.In(o.partition)
	s := o.sessions[id]
	inUse := layout.Grown() && !independent // clients are connected, so the session may have ended since it was read
	if inUse && l.rejectEnded(o, id, r.part) {
		return nil
	}
	if s != nil && s.role() == engine.Member && s.part.Born != r.part.Born {
		l.endPart(s) // an earlier session has left it
		s = nil
	}
	created := s == nil
	if created {
		s = newSession(o, id, l.e.number(), true)
		s.part = &part{Part: r.part.Part, count: layout.Count, waits: independent}
		if !independent {
			s.part.Role = engine.Member
		}
		l.add(s)
	}
	s.followLayout(layout)
	listed := s.part.members
	if created || r.part.Role == engine.Home && !inUse {
		s.uid, s.expiry, s.closed = r.uid, r.expiry, r.closed
		if r.held {
			s.closed = l.e.now()
		}
		s.limit(r.queue, r.queueBytes, r.endWhenFull, r.dropOldest)
		s.keepQoS0.Store(r.keepQoS0)
		l.regroup(s, r.orgGroups)
	}
	if !independent && layout.Home(id) == o.partition {
		s.part.members |= r.part.members &^ engine.Only(o.partition)
		if r.part.Role == engine.Home {
			s.part.Role = engine.Home
		}
	}
	l.term = max(l.term, r.part.Term)
	if !inUse || created || s.part.members != listed { // otherwise its node has done the same before the pause
		l.store(s) // a Follower needs it before the subscriptions
	}
	if !independent || len(slices.Collect(s.subs.all)) == 0 { // an independent session keeps its own
		for _, sub := range t.Subscriptions {
			l.acceptSubscription(s, sub)
		}
	}
	l.doubtRights(s)
	return nil
}

// rejectEnded reports whether a transferred part belongs to a session that this partition knows to have ended.
// In that case, the home also schedules the ending of the other copies of that part.
func (l *loop) rejectEnded(o *org, id engine.SessionID, transferred *part) bool {
	s := o.sessions[id]
	if o.layout.Load().Home(id) != o.partition {
		return s != nil && s.part.Born > transferred.Born
	}
	if s != nil && s.part.Born == transferred.Born {
		return false
	}
	ended := &session{o: o, id: id, number: l.e.number(), part: transferred}
	l.endOthers(ended, transferred.members)
	return true
}

// acceptSubscription adds a transferred subscription. If it was still getting its retained messages,
// they begin again, because they move too.
func (l *loop) acceptSubscription(s *session, sub engine.Subscription) {
	owed := sub.Retained != engine.RetainedNever
	sub.Retained = engine.RetainedNever
	l.subscribe(s, sub)
	if owed {
		l.storeScan(s.startScan(sub))
	}
}

// pruneSession removes the subscriptions that match no topic of this partition, and the part itself if it is then unused.
func (l *loop) pruneSession(s *session) {
	if s.role() == engine.Independent {
		return
	}
	layout := s.o.layout.Load()
	s.followLayout(layout)
	for _, sub := range slices.Collect(s.subs.all) {
		if !layout.Matching(sub.filter).Has(s.o.partition) {
			l.unsubscribe(s, sub)
		}
	}
	wasHome := s.role() == engine.Home
	switch {
	case layout.Grown():
		l.store(s) // with its mark; the next claim removes an empty member
	case layout.Home(s.id) == s.o.partition && wasHome:
	case s.subs.len() == 0 && !s.hasMessages():
		l.end(s)
	case wasHome:
		s.part.Role = engine.Member
		l.store(s)
	}
}
