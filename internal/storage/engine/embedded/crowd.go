package embedded

import (
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// crowd looks again for room in the sessions that had none, and ends those that
// have none still. It refuses the publication, and ends nobody, if it comes upon
// a session that would rather refuse it by now.
//
// The end is in the batch that keeps the message for the others, and whose
// commit the publisher waits for: a crash leaves either a session that has
// ended, or a message that was not acknowledged, and never a gap in a queue.
func (p *publication) crowd(l *loop) error {
	if len(p.crowded) == 0 {
		return nil
	}
	full := make([]fullness, len(p.crowded))
	for i, t := range p.crowded {
		if t.s.gone {
			continue
		}
		full[i] = t.s.reserve(p.size)
		if full[i] != fullNot {
			if t.s.endWhenFull.Load() {
				continue
			}
			if !p.neverRefused && !t.s.dropOldest.Load() {
				t.s.noteRefusedPublisher(full[i], p.sender, p.from.session())
				return t.s.refuse(full[i])
			}
			t.s.forceRoom(p.size)
			full[i] = fullNot
		}
		yielding, err := p.o.reserveFor([]target{t}, p.size, p.neverRefused)
		if err != nil {
			t.s.unreserve(p.size)
			p.noteOrgFull(err)
			return err
		}
		p.yielding += yielding
		p.kept = append(p.kept[:len(p.kept):len(p.kept)], t)
	}
	for i, t := range p.crowded {
		if full[i] != fullNot && !t.s.gone {
			l.endFull(t.s, full[i])
		}
	}
	return nil
}

// endFull ends a session whose queue is full, with all it holds but its will.
func (l *loop) endFull(s *session, why fullness) {
	s.note(why, quota.Ended, 1)
	if s.role() == engine.Member {
		l.endOthers(s, engine.Only(s.o.layout.Load().Home(s.id)))
	}
	limit, value := s.limitOf(why)
	l.endEarly(s, errs.Wrap(errs.Exhausted, fmt.Errorf("%w: %w", engine.ErrEnded, quota.Exceeded(limit, value)), "the queue of the session is full"))
}

// endEarly ends a session before its time, which makes its will due.
func (l *loop) endEarly(s *session, why error) {
	if h := s.holder.Load(); h != nil {
		// First it hears why: then nothing it calls tells it less.
		h.sink.Lost(why)
		s.holder.Store(nil)
		s.o.held.Add(-s.weight())
		l.closeWill(s.id, engine.Close{KeepWill: true}, l.e.now())
	} else if _, ok := s.o.wills[s.id]; ok && l.e.ended != nil {
		l.e.ended(s.id)
	}
	l.end(s)
}
