package embedded

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// After a promotion or a restore, sessions are older than their clients remember. That breaks QoS 2, where a receiver
// acknowledges and drops every PUBLISH whose packet identifier it holds, until a PUBREL frees that. Suppose that the
// store has gone back to step 1:
//
//	     from a publisher                       to a subscriber
//	1    PUBLISH 7; the store holds 7           the queue ends at entry 6
//	2    PUBREL 7                               PUBLISH 7; the client holds 7
//	now  the store would drop a new PUBLISH 7   the client would drop the new entry 7
//
// So the store forgets the identifiers that it holds. It cannot know which ones a subscriber holds, so each identifier
// is released before its next use. Either measure may duplicate a message from before the rollback.

// NoteRollback prepares all sessions for clients that have seen a later state. Call it before any is claimed.
func (e *Engine) NoteRollback(ctx context.Context) error {
	t := &task{newWaiter(), func(l *loop) error {
		for _, o := range e.orgs.Range {
			l.noteRollback(o.(*org))
		}
		return nil
	}}
	return e.loop.do(ctx, t, t.waiter)
}

// AcceptRollback calls NoteRollback once for each name, so that the name may stay in a configuration. It ignores "".
func (e *Engine) AcceptRollback(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	name = "rollback/" + name
	if noted, err := e.metaNumber(name); noted != 0 || err != nil {
		return err
	}
	if err := e.NoteRollback(ctx); err != nil {
		return err
	}
	t := &task{newWaiter(), func(l *loop) error {
		l.building.set(metaKey(name), binary.BigEndian.AppendUint64(nil, 1))
		return nil
	}}
	return e.loop.do(ctx, t, t.waiter)
}

// staleIDsName names the meta key with a session's staleIDsUpTo. Earlier releases would refuse a longer sessionRecord.
func staleIDsName(s *session) string { return fmt.Sprintf("stale/%s/%d", s.o.id, s.number) }

func (l *loop) loadStaleIDs(s *session) error {
	upTo, err := l.e.metaNumber(staleIDsName(s))
	s.staleIDsUpTo = engine.Offset(upTo)
	return err
}

func (l *loop) noteRollback(o *org) {
	for _, s := range o.numbered {
		if len(s.received) > 0 {
			l.building.deletePrefix(numberKey(nil, keyReceived, o.id, s.number))
			s.received, s.origins = nil, nil
			l.deadlines.remove(s)
			l.expire(s) // a part may be empty now
		}
		if s.takesQoS2() {
			s.hasStaleIDs = true
			s.staleIDsUpTo = s.durable + math.MaxUint16
			l.building.set(metaKey(staleIDsName(s)), binary.BigEndian.AppendUint64(nil, uint64(s.staleIDsUpTo)))
			l.store(s)
		}
	}
}

// takesQoS2 reports whether the session is a client's, and has a subscription with QoS 2.
func (s *session) takesQoS2() bool {
	for sub := range s.subs.all {
		if sub.subscription().QoS == 2 {
			return s.id.Owner.Kind != auth.System
		}
	}
	return false
}
