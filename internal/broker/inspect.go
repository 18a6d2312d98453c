package broker

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An Inquiry asks about the connections of some sessions of one organisation.
type Inquiry struct {
	Org      auth.OrgID
	Sessions []engine.SessionID
	Topic    *topic.Name // if set, also whether each may receive it
}

// A Verdict says whether a client's grant allows a topic. Its values must be the same in all releases.
type Verdict byte

// The verdicts.
const (
	Withheld Verdict = iota + 1
	Allowed
	OwnShadowOnly // allowed, but the server sends a shadow's documents only to its device and to back ends
)

// VerdictOf makes the checks that a delivery makes.
func VerdictOf(grant *auth.Grant, name topic.Name) Verdict {
	if !grant.Receives(name) {
		return Withheld
	}
	ofShadow := auth.IsAWS(name.String()) && strings.Contains(name.String(), "/shadow/")
	if ofShadow && grant.SkipsSender(auth.Principal{Kind: auth.System, ID: auth.ShadowService}) {
		return OwnShadowOnly
	}
	return Allowed
}

// verdict is VerdictOf for a connection, whose subscriptions may be suspended.
func (c *conn) verdict(name topic.Name) Verdict {
	if c.subs.withholds(name) {
		return Withheld
	}
	return VerdictOf(c.grant.Load(), name)
}

// A Throughput is what a connection has carried in one direction. Bytes are those of all its packets.
type Throughput struct {
	Total  Carried // since it connected
	Recent Carried // within ClientState.Period
}

// ClientState is the state of one connection.
type ClientState struct {
	Session    engine.SessionID
	Connection Connect
	Verdict    Verdict // about Inquiry.Topic

	InFlight, MaxInFlight int64 // QoS 1 and 2 messages that it was sent and has not acknowledged
	Waiting, WaitingBytes int64 // messages in memory that were not sent yet
	UnreadBytes           int64 // sent, but not taken by the network yet
	Dropped               int64 // QoS 0 messages that it was too slow for
	Withheld              int64 // messages that were not allowed, too large for it, or expired

	From, To Throughput
	Period   time.Duration // one to two minutes, or the age of a younger connection
}

// A trafficSample is a connection's counters at one time. Rates are the difference to an earlier one.
type trafficSample struct {
	at       int64 // Unix nanoseconds; 0: when it connected
	from, to Carried
}

func (c *conn) sampleLocked() trafficSample {
	return trafficSample{
		at:   time.Now().UnixNano(),
		from: Carried{c.published.Load(), c.received.Load()},
		to:   Carried{c.out.messages, c.written.Load()},
	}
}

// sampleTraffic keeps the present counters, and forgets those before the previous ones.
func (c *conn) sampleTraffic() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.samples = [2]trafficSample{c.out.samples[1], c.sampleLocked()}
}

func throughput(before, now Carried) Throughput {
	return Throughput{Total: now, Recent: Carried{now.Messages - before.Messages, now.Bytes - before.Bytes}}
}

// InspectClients returns the state of those sessions that have an open connection here.
// The error is always nil; only a remote broker can fail.
func (b *Broker) InspectClients(_ context.Context, q Inquiry) ([]ClientState, error) {
	var all []ClientState
	for _, id := range q.Sessions {
		b.mu.Lock()
		c := b.sessions[id]
		b.mu.Unlock()
		if c == nil || id.Owner.Org != q.Org {
			continue
		}
		state, open := c.inspect()
		if !open {
			continue
		}
		if q.Topic != nil {
			state.Verdict = c.verdict(*q.Topic)
		}
		all = append(all, state)
	}
	return all, nil
}

func (c *conn) inspect() (state ClientState, open bool) {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if !c.accepted || o.end != nil {
		return state, false
	}
	before, now := o.samples[0], c.sampleLocked()
	return ClientState{
		Session:      c.id,
		Connection:   c.fact(false),
		InFlight:     int64(o.inflight.len()),
		MaxInFlight:  int64(c.window),
		Waiting:      int64(len(o.pending) + len(o.pendingQoS0) + len(o.held) + o.order.len()),
		WaitingBytes: int64(o.waiting),
		UnreadBytes:  int64(o.backlog()),
		Dropped:      o.droppedTotal,
		Withheld:     o.withheld,
		From:         throughput(before.from, now.from),
		To:           throughput(before.to, now.to),
		Period:       time.Duration(now.at - max(before.at, c.since)),
	}, true
}
