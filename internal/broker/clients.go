package broker

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Client is an open connection, as its organisation's owners see it.
type Client struct {
	Connect
	Session       engine.SessionID
	Subscriptions int64
	Waiting       int64 // QoS 1 and 2 messages in memory that it has not acknowledged
}

// ListClients returns the connections of an organisation that have had their CONNACK and are
// not ending, in no particular order. The error is always nil; only a remote broker can fail.
func (b *Broker) ListClients(_ context.Context, org auth.OrgID) ([]Client, error) {
	var all []Client
	for _, c := range b.covered(auth.Principal{Org: org}) {
		c.out.mu.Lock()
		open := c.accepted && c.out.end == nil
		waiting := c.out.inflight.len() + len(c.out.pending)
		c.out.mu.Unlock()
		if open {
			all = append(all, Client{Connect: c.fact(false), Session: c.id, Subscriptions: int64(c.subs.count.Load()), Waiting: int64(waiting)})
		}
	}
	return all, nil
}

// DisconnectClient ends the connection of a session and waits for that. It reports
// false if there was none. The will is handled as after a network failure.
func (b *Broker) DisconnectClient(ctx context.Context, id engine.SessionID) (bool, error) {
	b.mu.Lock()
	c := b.sessions[id]
	b.mu.Unlock()
	if c == nil {
		return false, nil
	}
	c.end(ending{code: mqtt.AdministrativeAction, msg: "disconnected by an administrator", urgent: true})
	select {
	case <-c.over:
		return true, nil
	case <-ctx.Done():
		return false, fmt.Errorf("wait for the connection to end: %w", ctx.Err())
	}
}
