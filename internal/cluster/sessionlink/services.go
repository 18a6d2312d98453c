package sessionlink

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The server's own services use the engine directly. They claim their sessions again by themselves,
// but their messages must not pass the sessions that are being resumed.

var errMoved = errs.Wrap(errs.Unavailable, fmt.Errorf("the leader has stopped: %w", engine.ErrClosed), "another node is taking over; try again")

// Publish implements engine.Store.
func (h *Host) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	h.publishWith(ctx, m, done, func(m *engine.Message, done func(error)) { h.Store.Publish(ctx, m, done) })
}

// publishWith calls publish once the Host is open, and done once the nodes have the message.
func (h *Host) publishWith(ctx context.Context, m *engine.Message, done func(error), publish func(*engine.Message, func(error))) {
	if done == nil {
		done = func(error) {}
	}
	if err := h.awaitTurn(ctx); err != nil {
		done(err)
		return
	}
	if err := h.recallSubscribers(m); err != nil {
		done(err)
		return
	}
	named := *m
	named.Origin = &engine.Origin{Number: h.numbers.Add(1)}
	publish(&named, func(err error) {
		if err != nil || named.QoS == 0 {
			done(err)
			return
		}
		h.tenantOf(named.Org).whenConfirmed(nil, listenerFunc(done))
	})
}

// Claim implements engine.Store.
func (h *Host) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	found, err := h.Store.Claim(ctx, k)
	if err == nil {
		found.Session = serviceSession{found.Session, h}
	}
	return found, err
}

type serviceSession struct {
	engine.Session
	host *Host
}

// Publish implements engine.Session.
func (s serviceSession) Publish(ctx context.Context, m *engine.Message, packetID uint16, done func(error)) {
	s.host.publishWith(ctx, m, done, func(m *engine.Message, done func(error)) { s.Session.Publish(ctx, m, packetID, done) })
}
