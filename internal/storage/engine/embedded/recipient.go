package embedded

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A recipient is an engine.Recipient as publishers read it. The loop replaces it, and changes only its suspension.
// A session without one accepts every message.
type recipient struct {
	rights  *auth.Grant // nil: everything that the session subscribes to
	barred  bool        // the rights allow nothing
	doubted bool        // the rights may have changed
	window  int64
	stalled bool

	suspends   bool             // the rights include those to subscribe
	suspension *auth.Suspension // nil: the rights allow all subscriptions
}

// A permission says whether a session may receive a message.
type permission byte

const (
	allowed permission = iota
	// doubtful means forbidden by rights that may have changed. Such a message is queued if there is room,
	// so that a new right loses nothing. It is never a reason to refuse or drop another.
	doubtful
	forbidden
)

// permits decides about the message of a sender on a topic. r may be nil.
func (r *recipient) permits(from auth.Principal, name topic.Name) permission {
	if !r.restricts() || r.rights.Takes(from, name) && !r.suspension.Withholds(name) {
		return allowed
	}
	return r.refusal()
}

// permitsMember is permits for a shared subscription with filter f. A suspended one takes no
// share, even if the session may get the topic through another subscription.
func (r *recipient) permitsMember(f topic.Filter, m *engine.Message) permission {
	if r.restricts() && r.suspension.Has(f) {
		return r.refusal()
	}
	return r.permits(m.From, m.Topic)
}

// refusal returns the permission of a message that the rights do not allow.
func (r *recipient) refusal() permission {
	if r.doubted {
		return doubtful
	}
	return forbidden
}

// rightsOnly returns a recipient with the same rights, and nothing that describes a connection.
func (r *recipient) rightsOnly() *recipient {
	return &recipient{rights: r.rights, suspends: r.suspends, suspension: r.suspension}
}

// restricts reports whether there are messages that the session may not receive. r may be nil.
func (r *recipient) restricts() bool { return r != nil && r.rights != nil }

// barredOnLoad is the recipient of a stored session whose owner was not allowed to connect.
var barredOnLoad = &recipient{rights: new(auth.Reception).Grant(), barred: true, doubted: true}

func newRecipient(r engine.Recipient) *recipient {
	made := &recipient{window: int64(r.Window), stalled: r.Stalled}
	if r.Rights != nil {
		made.rights = r.Rights.Grant()
		made.suspends = r.Rights.Subscribing != nil
		made.barred = len(r.Rights.Rules)+len(r.Rights.PerDevice) == 0
	}
	return made
}

// SetRecipient implements engine.Session.
func (h *handle) SetRecipient(ctx context.Context, r engine.Recipient) error {
	op := &settingRecipient{waiter: newWaiter(), h: h, to: newRecipient(r), orgGroups: r.OrgGroups}
	return h.s.o.e.loop.do(ctx, op, op.waiter)
}

// settingRecipient is the op for SetRecipient. It waits for no commit, because each new holder sets the recipient again.
type settingRecipient struct {
	waiter
	h         *handle
	to        *recipient
	orgGroups bool
}

func (c *settingRecipient) run(l *loop) {
	if !c.h.held() {
		c.result <- engine.ErrLost
		return
	}
	l.setRecipient(c.h.s, c.to, c.orgGroups)
	c.result <- nil
}

// setRecipient puts a recipient into effect, and handles the messages that the session got under earlier rights.
func (l *loop) setRecipient(s *session, to *recipient, orgGroups bool) {
	wasBarred := s.isBarred()
	s.storeRecipient(to)
	regrouped := l.regroup(s, orgGroups)
	if s.persistent && (regrouped || wasBarred != s.isBarred()) {
		l.store(s)
	}
	l.retryStranded(s)
	if !to.restricts() {
		return
	}
	s.o.restrictions.Add(1) // after the recipient is stored, because publishers read them in the other order
	s.recallForbidden()
	s.unchecked = s.cursor.count > 0
	s.sharesUnchecked = s.sharesUnchecked || s.unchecked && len(s.groups) > 0
	l.purgeIfDue(s)
}

// storeRecipient finds the subscriptions that a new recipient suspends, and shows it to publishers. r may be nil.
func (s *session) storeRecipient(r *recipient) {
	if r != nil && r.suspends {
		r.suspension = r.rights.Suspension(s.subs.filters)
	}
	s.recipient.Store(r)
}

// noteSubscribed updates the suspension for a subscription that was added. That may itself be
// suspended, because a cluster repeats a clean session's subscriptions to a new leader.
func (s *session) noteSubscribed(f topic.Filter) {
	r := s.recipient.Load()
	switch {
	case r == nil || !r.suspends:
	case r.suspension != nil:
		r.suspension.Add(f)
	case !r.rights.MaySubscribe(f):
		s.storeRecipient(new(*r))
	}
}

// noteUnsubscribed updates the suspension for a subscription that was removed.
func (s *session) noteUnsubscribed(f topic.Filter) {
	if r := s.recipient.Load(); r != nil {
		r.suspension.Remove(f)
	}
}

func (s *session) isBarred() bool {
	r := s.recipient.Load()
	return r != nil && r.barred
}

// doubt notes that the session's rights may have changed.
func (s *session) doubt() {
	if r := s.recipient.Load(); r.restricts() && !r.doubted {
		doubted := r.rightsOnly()
		doubted.barred, doubted.doubted, doubted.window = r.barred, true, r.window
		s.recipient.Store(doubted)
	}
}

// resetRecipient prepares for a new holder, which sets a recipient if it needs one. Until then,
// the last rights are the best guess for the session's groups.
func (s *session) resetRecipient() {
	r := s.recipient.Load()
	if !r.restricts() || r.barred || !s.shares() && !s.hasLeftGroup() {
		s.recipient.Store(nil)
		return
	}
	doubted := r.rightsOnly()
	doubted.doubted = true
	s.recipient.Store(doubted)
}

// shares reports whether the session has a shared subscription.
func (s *session) shares() bool {
	for sub := range s.subs.all {
		if sub.group != nil {
			return true
		}
	}
	return false
}

// takesAll reports whether the rights of r allow every message that the session would queue, or take from a group.
func (s *session) takesAll(r *recipient) bool {
	for sub := range s.subs.all {
		if sub.qos == 0 && sub.group == nil {
			continue
		}
		suspended := r.suspends && !r.rights.MaySubscribe(sub.filter)
		if suspended || !r.rights.TakesAll(sub.filter) {
			return false
		}
	}
	return true
}

// regroup moves the session's shared subscriptions to the groups of the organisation, or to those
// of its owner. It reports whether that is a change.
func (l *loop) regroup(s *session, orgGroups bool) bool {
	if s.orgGroups == orgGroups {
		return false
	}
	s.orgGroups = orgGroups
	for _, old := range slices.Collect(s.subs.all) {
		if old.group == nil {
			continue
		}
		// The session joins the new group first, so that it is in at least one of the groups for every message.
		l.enter(s, old.subscription(), old)
		s.o.removeSub(old)
	}
	return true
}
