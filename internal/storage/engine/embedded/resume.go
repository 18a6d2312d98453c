package embedded

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// In a cluster, most connections outlive the engine that had their sessions, and claim them again from the next one.
// Their records say that they are held, which stays true. So with Options.Resuming, neither loading such a session
// nor claiming it again writes anything. No session expires meanwhile, since its client may be connected.

// EndResuming says that the sessions which nobody has claimed so far have no connection.
func (e *Engine) EndResuming(ctx context.Context) error {
	return e.loop.call(ctx, func(l *loop) {
		if !l.resuming {
			return
		}
		l.resuming = false
		for _, o := range e.orgs.Range {
			for _, s := range o.(*org).numbered {
				if s.holder.Load() == nil {
					l.noteAbsent(s)
				}
			}
		}
	})
}

// noteAbsent treats a loaded session as one without a connection.
func (l *loop) noteAbsent(s *session) {
	if s.storedAsHeld {
		l.store(s)
		l.building.sync = true // so that another crash does not begin the count again
	}
	l.expire(s)
	l.doubtRights(s)
}

// mayStayHeld reports whether an engine that closes can leave the record of a held session for the next leader.
// The next leader assumes that the whole queue was sent.
func (s *session) mayStayHeld() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.o.e.replica != nil && (s.cursor.count == 0 || s.sent == s.cursor.next-1)
}

// isStored reports whether the store already has everything that the claim of a session would write.
func (c *claim) isStored(s *session) bool {
	_, hasWill := c.o.wills[c.ID]
	return c.Resumes && s.storedAsHeld && hasWill == (c.Will != nil)
}

// Matching returns the persistent sessions of clients that have their own subscription to a message.
func (e *Engine) Matching(m *engine.Message) (ids []engine.SessionID) {
	o, found := e.orgs.Load(m.PartitionID())
	if !found {
		return nil
	}
	for _, t := range o.(*org).match(m.Topic, nil, 0).kept {
		if t.s.id.Owner.Kind != auth.System {
			ids = append(ids, t.s.id)
		}
	}
	return ids
}
