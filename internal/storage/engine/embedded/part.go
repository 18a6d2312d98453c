package embedded

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A part is the additional state of a session whose organisation has partitions. The loop owns it.
type part struct {
	engine.Part
	count   int // of partitions, in the layout with that Version
	members engine.PartitionSet
	marks   []engine.Mark
	waits   bool

	subscribedFor int // see engine.PartChange
}

func (p *part) append(dst []byte) []byte {
	dst = append(dst, byte(p.Role), byte(p.count), flag(p.waits, 1))
	for _, n := range [...]uint64{p.Version, p.Born, p.Term, uint64(p.members), uint64(len(p.marks))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, m := range p.marks {
		dst = binary.AppendUvarint(dst, m.Version)
		dst = append(dst, byte(m.Count))
		dst = binary.AppendUvarint(dst, uint64(m.Last))
	}
	return dst
}

func (r *reader) part() *part {
	p := new(part)
	p.Role, p.count, p.waits = engine.Role(r.byte()), r.partitions(), r.byte() != 0
	p.Version, p.Born, p.Term = r.uvarint(), r.uvarint(), r.uvarint()
	p.members = engine.PartitionSet(r.uvarint())
	for n := r.uvarint(); n > 0 && r.err == nil; n-- {
		p.marks = append(p.marks, engine.Mark{Version: r.uvarint(), Count: r.partitions(), Last: engine.Offset(r.uvarint())})
	}
	return p
}

// partitions reads a number of partitions.
func (r *reader) partitions() int {
	n := int(r.byte())
	if n < 1 || n > engine.MaxPartitions {
		r.fail("impossible number of partitions")
	}
	return n
}

func (s *session) role() engine.Role {
	if s.part == nil {
		return engine.Home
	}
	return s.part.Role
}

// partState returns nil if the organisation has no partitions.
func (s *session) partState() *engine.PartState {
	p := s.part
	if p == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	unsent := int64(s.cursor.next - 1 - s.sent) // at most
	resends := max(s.cursor.count-unsent, 0)
	return &engine.PartState{Part: p.Part, Members: p.members, Marks: slices.Clone(p.marks), Waits: p.waits, Resends: resends, Queued: s.cursor.count}
}

// hasMessages reports whether deliveries to or from the session's client are unfinished.
func (s *session) hasMessages() bool { return s.cursor.count > 0 || len(s.received) > 0 }

// expires reports whether the session can expire. A member is ended by its home instead, unless the
// member is empty, because the home may not know of it then.
func (s *session) expires() bool {
	if s.role() == engine.Member && (s.hasMessages() || s.subs.len() > 0) {
		return false
	}
	return s.expiry != engine.Forever && !s.o.layout.Load().Paused && !s.o.e.loop.resuming
}

// nextTerm returns a term above all that were given before. It follows the clock, so that this
// also holds for a session whose home was in another engine.
func (l *loop) nextTerm() uint64 {
	l.term = max(l.term+1, uint64(l.e.now().UnixMicro()))
	return l.term
}

// layoutRefusal returns an error unless the claim was made under the current layout, or for a connection that has outlived a change.
func (c *claim) layoutRefusal() error {
	layout := *c.o.layout.Load()
	switch {
	case c.Part.Role == engine.Independent:
		if c.Expiry == 0 && layout.Grown() {
			layout.Paused = false // a consumer without a queue must be there before messages flow again
		}
	case c.Part.HomesVersion != layout.HomesVersion:
		return engine.LayoutError()
	case c.Resumes && layout.Grown():
		return nil
	}
	return layout.Check(c.Part.Version)
}

// partRefusal returns why the claim does not fit the layout or the part that is there, or nil.
func (c *claim) partRefusal(s *session) error {
	if err := c.layoutRefusal(); err != nil {
		return err
	}
	if s != nil && s.part != nil && c.Part.Role == engine.Member && c.Part.Term < s.part.Term {
		return engine.ErrTakenOver
	}
	if c.Part.Listed && (s == nil || c.isOfAnother(s) || s.over(c.o.e.now())) {
		return engine.ErrEnded
	}
	return nil
}

// isOfAnother reports whether s is a part that an earlier session with the same name has left.
func (c *claim) isOfAnother(s *session) bool {
	return s.part != nil && (s.part.Role != c.Part.Role || c.Part.Role == engine.Member && s.part.Born != c.Part.Born)
}

// notePart gives a session the term of the claim. before is the part that the claim has found, or nil.
func (c *claim) notePart(l *loop, s *session, before *part) {
	if c.Part.Version == 0 {
		return
	}
	if c.Part.Term == 0 {
		c.Part.Term = l.nextTerm()
		c.Part.Born = c.Part.Term
	}
	l.term = max(l.term, c.Part.Term)
	if s.part == nil {
		s.part = &part{Part: c.Part, count: c.o.layout.Load().Count}
	}
	s.part.Term = c.Part.Term
	s.part.subscribedFor = 0 // this holder may not know the announcement
	c.found.Part = s.partState()
	c.found.Part.HomesVersion = c.Part.HomesVersion // it is not stored
	if before != nil && before != s.part {
		c.found.Part.Discarded, c.found.Part.DiscardedBorn = before.members, before.Born
	}
}

// PartState implements engine.Partitions.
func (e *Engine) PartState(ctx context.Context, id engine.SessionID) (engine.PartState, error) {
	var state *engine.PartState
	err := e.inOrg(ctx, id.PartitionID(), func(_ *loop, o *org) error {
		s := o.sessions[id]
		if s == nil || s.part == nil {
			return errs.E(errs.NotFound, "the session has no part in this partition")
		}
		state = s.partState()
		return nil
	})
	if err != nil {
		return engine.PartState{}, err
	}
	return *state, nil
}

// ChangePart implements engine.Partitions.
func (e *Engine) ChangePart(ctx context.Context, c engine.PartChange) error {
	return e.inOrg(ctx, c.ID.PartitionID(), func(l *loop, o *org) error {
		if c.Preparing {
			o.preparing.Add(1)
			return nil
		}
		layout := o.layout.Load()
		// A transfer would bring an ended part back. So parts are ended before the copying if homes move, and otherwise after it.
		endsFirst := c.End && !layout.Grown()
		if o.importing.Load() || layout.Version == 0 || layout.Paused && !endsFirst {
			return engine.LayoutError()
		}
		s := o.sessions[c.ID]
		exists := s != nil && s.persistent && s.part != nil
		if c.End {
			if exists && s.part.Born == c.Born {
				if c.Expired || s.ranOut(l.e.now()) {
					s.countExpired()
				}
				l.endPart(s)
			}
			return nil
		}
		if !exists || s.part.Term != c.Term {
			return engine.ErrTakenOver
		}
		if c.StopWaiting && s.holder.Load() == nil {
			return engine.ErrLost // a pause may have taken the session, and begun a new wait
		}
		if c.SubscribedFor > 0 {
			s.part.subscribedFor = c.SubscribedFor
			return nil
		}
		s.part.members = (s.part.members | c.Add&layout.All()) &^ c.Remove
		s.part.waits = s.part.waits && !c.StopWaiting
		l.store(s)
		return nil
	})
}

// endPart ends a part because another part of its session has ended.
func (l *loop) endPart(s *session) {
	why := engine.ErrTakenOver
	if s.role() == engine.Home {
		why = errs.Wrap(errs.Exhausted, engine.ErrEnded, "the queue of the session is full")
	}
	l.endEarly(s, why)
}
