package engine

import (
	"context"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// An InspectorOf shows sessions and subscriptions to their organisation's owners. It changes nothing.
type InspectorOf[ID Scope] interface {
	// Inspect describes a session, persistent or not. The error is errs.NotFound if there is none.
	Inspect(ctx context.Context, id SessionID) (SessionInfo, error)

	// Subscribers yields the subscriptions that match a topic, in no order. Routing does not
	// wait for it, however slowly the caller reads.
	Subscribers(ctx context.Context, org ID, name topic.Name) iter.Seq2[*Subscriber, error]
}

// SessionInfo is the state of one session.
type SessionInfo struct {
	Queue         Queue // holds no messages unless the session is persistent
	Persistent    bool
	Expiry        time.Duration  // as in Claim
	Oldest        time.Time      // when the first queued message was published; zero: there is none, or it has no time
	Subscriptions []Subscription // in no order
	First         Offset         `cbor:",omitempty"` // of the first queued message
	Part          *PartState     `cbor:",omitempty"`
}

// A Subscriber is one subscription with the state of its session.
type Subscriber struct {
	Session      SessionID
	Subscription Subscription
	Connected    bool `cbor:",omitempty"`
	// Full says that the subscription needs room in a queue that has none, and that drops nothing to make some.
	Full        bool `cbor:",omitempty"`
	EndWhenFull bool `cbor:",omitempty"` // as in Claim
	// Members is the size of a shared subscription's group, and Ready how many of them are connected, not Full, and may receive the topic.
	Members int `cbor:",omitempty"`
	Ready   int `cbor:",omitempty"`
}
