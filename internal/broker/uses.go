package broker

import (
	"hash/maphash"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Use is a topic that a client published on, or a filter that it subscribed to.
type Use struct {
	Connect // Since is zero for an HTTP request or a will
	Action  auth.Action
	Topic   string // as the organisation names it; "": the connection used more than are reported
	// Resumed says that the subscription comes from a resumed session and has QoS 1 or 2, so the client expects the messages that it has missed.
	Resumed bool `cbor:",omitempty"`
	// Existed says that a SUBSCRIBE has repeated a subscription that the session had.
	Existed bool `cbor:",omitempty"`
}

// maxUses is how many topics one connection reports between two calls of Retell.
const maxUses = 4096

// publishedTopics remembers which topics a connection has reported. It belongs to the reader.
type publishedTopics struct {
	round uint32
	first uint64              // most devices have one topic, and need no map
	more  map[uint64]struct{} // hashes
}

var topicSeed = maphash.MakeSeed()

// tellPublished reports a topic unless the connection has done so in this round.
func (c *conn) tellPublished(n topic.Name) {
	t, h := &c.known.told, maphash.String(topicSeed, n.String())
	if _, seen := t.more[h]; seen || h == t.first || len(t.more) >= maxUses {
		return
	}
	switch {
	case t.first == 0:
		t.first = h
	case t.more == nil:
		t.more = map[uint64]struct{}{h: {}}
	default:
		t.more[h] = struct{}{}
	}
	if len(t.more) == maxUses {
		n = topic.Name{}
	}
	c.tellUse(Use{Action: auth.Publish, Topic: n.String()})
}

// tellSubscribed reports a subscription. turn is held.
func (c *conn) tellSubscribed(u Use) {
	if c.subs.told <= maxUses {
		if c.subs.told++; c.subs.told > maxUses {
			u.Topic = ""
		}
		u.Action = auth.Subscribe
		c.tellUse(u)
	}
}

// tellResumed reports the subscriptions of a resumed session. The client must already have been
// accepted, or SendDirect would not find it yet.
func (c *conn) tellResumed(subs []engine.Subscription) {
	if len(subs) == 0 {
		return
	}
	c.takeTurn()
	defer c.turn.Unlock()
	if c.ending.Load() {
		return
	}
	for _, s := range subs {
		if !c.subs.isSuspended(s.Filter) {
			c.tellSubscribed(Use{Topic: s.Filter.String(), Resumed: s.QoS > 0})
		}
	}
}

func (c *conn) tellUse(u Use) {
	if c.b.cfg.Used != nil {
		u.Connect = c.fact(false)
		c.b.cfg.Used(u)
	}
}

// tellUse reports a use outside a connection.
func (b *Broker) tellUse(g *auth.Grant, action auth.Action, name string) {
	if b.cfg.Used == nil {
		return
	}
	ref := g.Ref()
	client := Connect{Who: ref.Principal, Client: ref.Client, Address: ref.Address.Unmap().String(), Credential: ref.Proofs()}
	b.cfg.Used(Use{Connect: client, Action: action, Topic: name})
}

// Retell calls open with every open connection and reports its subscriptions again. Each
// topic is reported again the next time it is published on.
func (b *Broker) Retell(open func(Connect)) {
	b.round.Add(1)
	for _, t := range b.allTenants() {
		for _, c := range b.ofType(t, "") {
			if !c.wasAccepted() {
				continue
			}
			c.turn.Lock() // tellDisconnected takes it too, so nothing is told after the end
			if !c.ending.Load() {
				open(c.fact(false))
				c.subs.told = 0
				for f := range c.subs.filters {
					if !c.subs.isSuspended(f) {
						c.tellSubscribed(Use{Topic: f.String()})
					}
				}
			}
			c.turn.Unlock()
		}
	}
}
