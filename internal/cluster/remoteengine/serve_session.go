package remoteengine

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	// maxUndelivered bounds the bytes of one organisation's volatile messages that wait for the link.
	maxUndelivered = 16 << 20
	letGoTimeout   = 5 * time.Second
)

var errTooSlow = errs.Wrap(errs.Exhausted, engine.ErrLost, "messages arrive faster than they can be sent between server nodes; use a persistent session")

// A held is a session that the server holds for its client, and that session's sink.
type held struct {
	s      *server
	t      *tenant
	handle uint64
	system bool // its owner is a part of the server
	free   context.CancelFunc

	waking, lost atomic.Bool
	skipped      atomic.Int64

	// turn guards session and serialises its calls: one that the client has given up
	// on may still be running when the next arrives.
	turn    sync.Mutex
	session engine.Session
}

// Deliver implements engine.Sink. If there is no room, a QoS 0 message is dropped, and any other
// causes the loss of the session, so that there is never a silent gap.
func (h *held) Deliver(m *engine.Message, d engine.Delivery) {
	switch {
	case h.lost.Load():
	case h.t.undelivered.Load() < maxUndelivered:
		own, cost := *m, costOf(m)
		own.Payload, own.Properties = bytes.Clone(m.Payload), bytes.Clone(m.Properties)
		h.t.undelivered.Add(cost)
		h.s.queue(&h.t.out, func() {
			emit(h.s, noteDeliver, h.handle, delivery{own, d})
			h.t.undelivered.Add(-cost)
		})
	case d.QoS > 0:
		h.Lost(errTooSlow)
	case h.skipped.Add(1) == 1:
		h.s.queue(&h.t.out, func() { emit(h.s, noteSkipped, h.handle, int(h.skipped.Swap(0))) })
	}
}

// Wake implements engine.Sink.
func (h *held) Wake() {
	if !h.waking.Swap(true) {
		h.s.queue(&h.t.out, func() {
			h.waking.Store(false)
			emit(h.s, noteWake, h.handle, none{})
		})
	}
}

// Lost implements engine.Sink.
func (h *held) Lost(why error) {
	if !h.lost.Swap(true) {
		h.s.queue(&h.t.out, func() { emit(h.s, noteLost, h.handle, rpc.ErrorOf(why)) })
		h.free()
	}
}

func (s *server) claim(ctx context.Context, r request[engine.Claim]) (engine.Claimed, error) {
	life, free := context.WithCancel(s.ctx)
	c := r.Arg
	h := &held{s: s, t: s.tenantOf(r.Partition), handle: r.Handle, free: free, system: c.ID.Owner.Kind == auth.System}
	c.Sink = h
	h.turn.Lock()
	defer h.turn.Unlock()
	s.sessions.put(h.handle, h)
	s.wg.Go(func() {
		<-life.Done()
		h.letGo(c.Expiry)
	})
	// A client that gives up cancels ctx and then frees the handle: we see one or the other.
	if err := ctx.Err(); err != nil {
		free()
		return engine.Claimed{}, err
	}
	if s.links.retired.Load() {
		free()
		return engine.Claimed{}, errRetired
	}
	got, err := s.engine.Claim(ctx, c)
	h.session = got.Session
	return got, err
}

// letGo closes a session that its client has not closed, keeping it if it is persistent.
func (h *held) letGo(expiry time.Duration) {
	h.s.sessions.take(h.handle)
	h.turn.Lock()
	defer h.turn.Unlock()
	if h.session == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), letGoTimeout)
	defer cancel()
	cut := h.s.ctx.Err() != nil || h.lost.Load()
	_ = h.session.Close(ctx, engine.Close{Expiry: expiry, KeepWill: cut}) // it is closed already, or the engine has failed
}

// with runs fn on a session, or returns ErrLost.
func (s *server) with(handle uint64, fn func(engine.Session) error) error {
	h := s.sessions.get(handle)
	if h == nil {
		return engine.ErrLost
	}
	h.turn.Lock()
	defer h.turn.Unlock()
	if h.session == nil {
		return engine.ErrLost
	}
	return fn(h.session)
}

// start is with for a call that reports to done.
func (s *server) start(handle uint64, done func(error), fn func(engine.Session)) {
	if err := s.with(handle, func(x engine.Session) error { fn(x); return nil }); err != nil {
		tell(done, err)
	}
}

func (s *server) handleSessions() {
	method(s, callClaim, s.claim)
	method(s, callSubscribe, func(ctx context.Context, r request[[]engine.Subscription]) (out subscribed, _ error) {
		out.Error = rpc.ErrorOf(s.with(r.Handle, func(x engine.Session) (err error) {
			out.Results, err = x.Subscribe(ctx, r.Arg)
			return err
		}))
		return out, nil
	})
	method(s, callUnsubscribe, func(ctx context.Context, r request[engine.Subscription]) (existed bool, err error) {
		err = s.with(r.Handle, func(x engine.Session) (err error) {
			existed, err = x.Unsubscribe(ctx, r.Arg.Filter, r.Arg.Group)
			return err
		})
		return existed, err
	})
	method(s, callRecipient, func(ctx context.Context, r request[engine.Recipient]) (none, error) {
		return none{}, s.with(r.Handle, func(x engine.Session) error { return x.SetRecipient(ctx, r.Arg) })
	})
	items(s, callRead, func(ctx context.Context, r request[span], send func(engine.Entry) error) error {
		entries := make([]engine.Entry, 0, r.Arg.Count)
		err := s.with(r.Handle, func(x engine.Session) (err error) {
			entries, err = x.Read(ctx, r.Arg.After, entries)
			return err
		})
		// A part of the server compares entries with what was delivered before them; see Message.Sequence.
		if h := s.sessions.get(r.Handle); h != nil && h.system && len(entries) > 0 {
			if err := s.flush(ctx, &h.t.out); err != nil {
				return err
			}
		}
		// What was read before an error is sent too.
		if sendErr := sendAll(entries, send); sendErr != nil {
			return sendErr
		}
		return err
	})
	method(s, callClose, func(ctx context.Context, r request[engine.Close]) (none, error) {
		return none{}, s.with(r.Handle, func(x engine.Session) error { return x.Close(ctx, r.Arg) })
	})
}

func (s *server) handleNotices() {
	notice(s, notePublish, func(r request[publication], done func(error)) {
		if r.Handle == 0 {
			s.engine.Publish(s.ctx, &r.Arg.Message, done)
			return
		}
		s.start(r.Handle, done, func(x engine.Session) { x.Publish(s.ctx, &r.Arg.Message, r.Arg.PacketID, done) })
	})
	notice(s, noteAck, func(r request[engine.Offset], _ func(error)) {
		s.start(r.Handle, nil, func(x engine.Session) { x.Ack(r.Arg) })
	})
	notice(s, noteRelease, func(r request[engine.Offset], done func(error)) {
		s.start(r.Handle, done, func(x engine.Session) { x.Release(r.Arg, done) })
	})
	notice(s, noteForget, func(r request[uint16], done func(error)) {
		s.start(r.Handle, done, func(x engine.Session) { x.Forget(r.Arg, done) })
	})
	notice(s, noteLimit, func(r request[quota.Limits], _ func(error)) {
		org, _ := r.Partition.Split()
		s.engine.Limit(org, r.Arg)
	})
	noteFree.Handle(&s.mux, func(handle uint64) {
		if h := s.sessions.get(handle); h != nil {
			s.queue(&h.t.in, h.free) // after its acknowledgements
		}
		if t := s.snapshots.get(handle); t != nil {
			t.free()
		}
	})
}
