package embedded

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A holder tells the engine its client's rights. For a session that nobody holds, the engine asks:
// when it has loaded the session, when the owner's rights have changed, and when a holder has left
// whose rights may have been out of date.
//
// Invariant: an answer is put into effect only if the session has been neither claimed nor doubted since
// the question. So the rights of an absent client are always either current or marked as doubted.

var _ engine.RightsFollower = (*Engine)(nil)

// questionsPerStep is how many sessions are asked about between two visits to the loop.
const questionsPerStep = 64

// A rightsState is a session's state in the rightsFollower. The loop owns it.
type rightsState byte

const (
	rightsKnown   rightsState = iota
	rightsChanged             // while it was held; it is asked about when its holder leaves
	rightsWaiting             // it is in the follower's list
	rightsAsked               // a question is under way
)

// rightsFollower is the goroutine that asks for the rights of absent clients.
type rightsFollower struct {
	e       *Engine
	source  atomic.Pointer[engine.RightsSource]
	wake    background.Signal
	cancel  context.CancelFunc
	running sync.WaitGroup

	// Owned by the loop. Restricted sessions go first, because they queue forbidden messages while they wait.
	urgent, waiting []*session
}

func (f *rightsFollower) start() {
	ctx, cancel := context.WithCancel(context.Background())
	f.cancel = cancel
	f.running.Go(func() { f.run(ctx) })
}

func (f *rightsFollower) stop() {
	f.cancel()
	f.running.Wait()
}

// FollowRights implements engine.RightsFollower.
func (e *Engine) FollowRights(source engine.RightsSource) {
	e.rights.source.Store(&source)
	e.rights.wake.Notify()
}

// RightsChanged implements engine.RightsFollower.
func (e *Engine) RightsChanged(who auth.Principal) error {
	if !e.loop.enqueue(rightsChange{who}) {
		return errClosed()
	}
	return nil
}

// rightsChange is the op for RightsChanged.
type rightsChange struct{ who auth.Principal }

func (c rightsChange) run(l *loop) {
	for _, v := range l.e.orgs.Range {
		o := v.(*org)
		switch {
		case c.who.Org != "" && c.who.Org != o.name:
		case c.who.Kind == auth.AnyKind:
			for _, s := range o.numbered {
				l.doubtRights(s)
			}
		default:
			for s := o.owners[c.who]; s != nil; s = s.next {
				l.doubtRights(s)
			}
		}
	}
}

// doubtRights schedules a query of a session's rights, for as soon as nobody holds the session.
func (l *loop) doubtRights(s *session) {
	f := l.e.rights
	s.doubtedFrom = s.cursor.next
	switch {
	case !s.persistent || s.id.Owner.Kind == auth.System || s.rightsState == rightsWaiting:
		return
	case s.holder.Load() != nil:
		s.rightsState = rightsChanged
		return
	case s.subs.len() == 0 && !s.hasLeftGroup():
		return
	}
	s.doubt()
	s.rightsState = rightsWaiting
	if s.recipient.Load().restricts() {
		f.urgent = append(f.urgent, s)
	} else {
		f.waiting = append(f.waiting, s)
	}
	f.wake.Notify()
}

// holderLeft updates the rights of a persistent session that was released. Restricted rights are always
// queried again, because the holder may have left before it learned of a new right.
func (l *loop) holderLeft(s *session) {
	if s.rightsState == rightsChanged || s.recipient.Load().restricts() {
		l.doubtRights(s)
	}
}

func (f *rightsFollower) run(ctx context.Context) {
	for {
		select {
		case <-f.wake:
		case <-ctx.Done():
			return
		}
		for more := f.source.Load() != nil; more; {
			var err error
			more, err = f.step(ctx)
			if err == nil {
				continue
			}
			f.e.log.Debug("cannot get the rights of an absent client; retrying", "err", err)
			more = sleep.For(ctx, engine.RetryAfter)
		}
	}
}

// An answer is the source's result for a session.
type answer struct {
	s         *session
	err       error
	recipient *recipient // nil: the last rights stay
	orgGroups bool
}

// step asks about some sessions, and reports whether there were any. Those without an answer wait again.
func (f *rightsFollower) step(ctx context.Context) (more bool, failure error) {
	var answers []answer
	err := f.e.loop.call(ctx, func(*loop) { answers = f.take() })
	if err != nil || len(answers) == 0 {
		return false, err
	}
	ask := *f.source.Load()
	for i := range answers {
		a := &answers[i]
		var r *engine.Recipient
		r, a.err = ask(ctx, a.s.id.In(0))
		if a.err != nil {
			failure = a.err
		}
		if r != nil {
			a.recipient, a.orgGroups = newRecipient(*r), r.OrgGroups
		}
	}
	err = f.e.loop.call(ctx, func(l *loop) {
		for _, a := range answers {
			l.applyAnswer(a)
		}
	})
	if err != nil {
		return false, err
	}
	return true, failure
}

// take returns the next sessions to ask about. It runs in the loop.
func (f *rightsFollower) take() (due []answer) {
	for _, list := range []*[]*session{&f.urgent, &f.waiting} {
		for len(*list) > 0 && len(due) < questionsPerStep {
			s := (*list)[0]
			(*list)[0] = nil
			*list = (*list)[1:]
			if !s.gone && s.rightsState == rightsWaiting {
				s.rightsState = rightsAsked
				due = append(due, answer{s: s})
			}
		}
	}
	return due
}

func (l *loop) applyAnswer(a answer) {
	s := a.s
	if s.gone || s.rightsState != rightsAsked {
		return
	}
	if a.err != nil {
		s.rightsState = rightsWaiting
		l.e.rights.waiting = append(l.e.rights.waiting, s)
		return
	}
	s.rightsState = rightsKnown
	last := s.recipient.Load()
	next, orgGroups := a.recipient, s.orgGroups
	if next != nil && !next.barred && len(s.groups) > 0 {
		orgGroups = a.orgGroups
	}
	if next == nil && last.restricts() && (!last.barred || last.suspension != nil) {
		next = last.rightsOnly()
	}
	// The backlog may be from subscriptions that are gone.
	mayHoldForbidden := s.hasLeftGroup() || s.unchecked && s.cursor.count > 0
	if !next.restricts() || !mayHoldForbidden && s.takesAll(next) {
		next = nil // this saves publishers the check
	}
	l.setRecipient(s, next, orgGroups)
	l.purgeDoubtful(s)
}
