package sessionlink

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A held is a session that a Host holds for a node, and that session's sink.
type held struct {
	holder  *holder
	tenant  *tenant
	handle  uint64
	claim   engine.Claim  // its Sink is this held
	resumed chan struct{} // closed when its resumption is done; nil: it is of a new connection

	waking atomic.Bool // the node has been woken, and has not read since
	lost   atomic.Bool // the node has been told that the session is lost, or has closed it
	ended  atomic.Bool // by the engine, because its queue was full

	telling sync.Once // see tellLost

	// Owned by the tenant's worker.
	busy    chan struct{}  // closed when its latest request that may block is done; nil: there was none
	message engine.Message // the latest that it has published

	mu           sync.Mutex // held while it is claimed or let go; guards closed and replacedWill
	closed       bool
	replacedWill bool
	session      atomic.Pointer[engine.Session] // nil: it is not claimed
}

// Deliver implements engine.Sink.
func (s *held) Deliver(m *engine.Message, how engine.Delivery) {
	if s.lost.Load() || isClosed(s.holder.expelled) {
		return
	}
	chunk, ok := s.holder.deliver(s.handle, m, how)
	switch {
	case !ok:
		s.holder.stream.write(frame{kind: kindSkipped, handle: s.handle}, false)
	case how.QoS > 0:
		s.tenant.mark(s.holder, chunk)
	}
}

// Wake implements engine.Sink.
func (s *held) Wake() {
	if !s.waking.Swap(true) {
		s.holder.stream.write(frame{kind: kindWake, handle: s.handle}, false)
	}
}

// Lost implements engine.Sink.
func (s *held) Lost(why error) {
	host := s.holder.host
	if engine.InDoubt(why) { // the node claims it again from the next leader
		host.stop()
		return
	}
	s.ended.Store(errors.Is(why, engine.ErrEnded))
	s.tellLost(why)
	host.spawn(s.abandon)
}

// tellLost tells the node, once, that the session is lost. No other node gets the session until this one has confirmed that.
// A second caller waits for the first, or it could check for the confirmation before one is outstanding.
func (s *held) tellLost(why error) {
	s.telling.Do(func() {
		if s.lost.Swap(true) || s.holder.host.ctx.Err() != nil {
			return
		}
		chunk := s.holder.stream.write(frame{kind: kindLost, handle: s.handle, body: errorBody(why)}, true)
		s.tenant.mark(s.holder, chunk)
	})
}

// take claims the session for a new connection. A former one is ended first, on whatever node it is.
func (s *held) take() (engine.Claimed, error) {
	host := s.holder.host
	if !host.awaitCompetingSessions(s.claim) {
		return engine.Claimed{}, errMoved
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return engine.Claimed{}, engine.ErrLost
	}
	// A claim that the engine will refuse must not end another connection first.
	layout, err := host.Layout(host.ctx, s.claim.ID.PartitionID())
	if err != nil {
		return engine.Claimed{}, err
	}
	if err := layout.Check(s.claim.Part.Version); err != nil {
		return engine.Claimed{}, err
	}
	tookOver, err := s.takeOver(hasJustGrown(layout))
	if err != nil {
		return engine.Claimed{}, err
	}
	k := s.claim
	k.Bounds = s.tenant.willBounds(k)
	found, err := host.cfg.Wills.Claim(host.ctx, host.cfg.Store, k)
	if err != nil {
		s.tenant.leave(s)
		return found, err
	}
	found.TookOver = tookOver
	s.replacedWill = found.ReplacedWill
	s.session.Store(&found.Session)
	return found, nil
}

// hasJustGrown reports whether partitions were added a moment ago. At that time, a node holds a client's DISCONNECT back behind the
// messages that wait for the pause to end. So the client's next connection may find the former one, whose will is not due.
func hasJustGrown(layout engine.Layout) bool {
	return layout.Grown() && time.Since(time.UnixMilli(int64(layout.Version))) < time.Minute
}

// takeOver makes s the holder of its session, once no other node can believe that it holds the session (invariant 3). It reports
// whether that has ended a connection on another node. If grace is set, the former connection's will has a grace period.
func (s *held) takeOver(grace bool) (endedElsewhere bool, _ error) {
	for {
		other, err := s.tenant.enter(s, true)
		if err != nil {
			return false, err
		}
		if other == nil {
			// The last holder may have closed the session, and would resume it until it has the answer.
			return endedElsewhere, s.tenant.awaitConfirmed(s.holder)
		}
		if s.claim.Part.Role == engine.Member && s.claim.Part.Term < other.claim.Part.Term {
			return false, engine.ErrTakenOver // the session's home has ordered the two claims the other way
		}
		connected := !other.lost.Load()
		other.tellLost(engine.ErrTakenOver)
		if err := s.tenant.awaitConfirmed(s.holder); err != nil {
			return false, err
		}
		if connected && other.holder != s.holder && !isClosed(other.holder.expelled) {
			endedElsewhere = true
		}
		other.abandonWith(grace)
	}
}

var errDeleted = errors.New("the session was deleted, or has expired")

// resume claims the session again for a connection that has outlived the previous leader.
func (s *held) resume(r resumption) {
	host := s.holder.host
	err := s.reclaim(r)
	if host.failed(err) {
		return
	}
	if err != nil {
		host.cfg.Log.Info("a session cannot go on, and its client is disconnected", "org", r.Claim.ID.Owner.Org, "session", r.Claim.ID.Client, "err", err)
		s.tellLost(errGone)
		expiry := s.claim.Expiry
		if errors.Is(err, errDeleted) {
			expiry = 0 // the claim has made an empty one
		}
		_ = s.letGo(engine.Close{Expiry: expiry, KeepWill: true, Cut: true}) // it is lost either way
		s.tenant.leave(s)
	}
}

func (s *held) reclaim(r resumption) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	host := s.holder.host
	if s.closed {
		return engine.ErrLost
	}
	if other, _ := s.tenant.enter(s, false); other != nil {
		invariant.Check(other.holder == s.holder || other.holder.ctx.Err() != nil || s.holder.ctx.Err() != nil,
			"nodes %d and %d both resume a session", other.holder.node, s.holder.node)
		return engine.ErrTakenOver
	}
	k := s.claim
	k.Clean, k.Resumes = !r.Persistent, true
	s.replacedWill = r.ReplacedWill
	var found engine.Claimed
	err := host.retryForKey(func() (err error) {
		found, err = host.cfg.Store.Claim(host.ctx, k)
		return err
	})
	if err != nil {
		return err
	}
	s.session.Store(&found.Session)
	if r.Recipient != nil {
		if err := found.Session.SetRecipient(host.ctx, *r.Recipient); err != nil {
			return err
		}
	}
	switch {
	case r.Persistent && !found.Present:
		return errDeleted
	case r.Persistent:
		return host.retryForKey(func() error { return restorePlace(host.ctx, found.Session, r) })
	case len(r.Subscriptions) > 0:
		_, err = found.Session.Subscribe(host.ctx, r.Subscriptions)
	}
	return err
}

// retryForKey repeats a call that fails because a key is unavailable. The node that has the keys may have failed with the previous leader.
func (h *Host) retryForKey(do func() error) error {
	for {
		err := do()
		passes := errs.CodeOf(err) == errs.Unavailable && !errors.Is(err, engine.ErrDiskFull) && !errors.Is(err, engine.ErrLayout)
		if err == nil || !passes || h.failed(err) || !sleep.For(h.ctx, 4*retryPause) {
			return err
		}
	}
}

// restorePlace re-reads the entries that the node has read, so that the node can acknowledge them, and removes those already acknowledged.
func restorePlace(ctx context.Context, session engine.Session, r resumption) error {
	slices.Sort(r.Open)
	for after := engine.Offset(0); after < r.Read; {
		// Reading further would mark entries as sent. Those that are open usually follow each other.
		count := min(max(len(r.Open), 1), 256)
		entries, err := session.Read(ctx, after, make([]engine.Entry, 0, count))
		if err != nil || len(entries) == 0 {
			return err
		}
		for _, e := range entries {
			after = e.Offset
			if _, open := slices.BinarySearch(r.Open, e.Offset); !open && e.Offset <= r.Read {
				session.Ack(e.Offset)
			}
		}
	}
	return nil
}

// abandon lets go of a session that its node has not closed. A client that a stopping node has sent away
// may arrive at another node before its session is closed, and keeps its grace period then.
func (s *held) abandon() { s.abandonWith(false) }

func (s *held) abandonWith(grace bool) {
	cut := grace || isClosed(s.holder.expelled) || s.holder.stopping.Load()
	_ = s.letGo(engine.Close{Expiry: s.claim.Expiry, KeepWill: true, Cut: cut}) // it may be lost already
	s.tenant.leave(s)
}

// letGo closes the session and handles its will. Only the first call has an effect, and later ones wait for it.
func (s *held) letGo(c engine.Close) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return engine.ErrLost
	}
	s.closed = true
	if c.Refused && s.replacedWill {
		// Wills restores the earlier will if it has it. Around an election it may not, and then this will must be kept in its place.
		c.KeepWill, c.Cut = true, true
	}
	host, err := s.holder.host, engine.ErrLost
	if session := s.session.Load(); session != nil {
		err = host.cfg.Wills.Close(host.ctx, *session, s.claim.Will, c)
	}
	if s.ended.Load() && s.claim.Will != nil {
		host.cfg.Wills.Ended(s.claim.Will)
	}
	s.holder.mu.Lock()
	delete(s.holder.sessions, s.handle)
	s.holder.mu.Unlock()
	return err
}
