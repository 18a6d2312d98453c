package engine

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Recipient describes the client behind a session, so that the engine gives it only messages that it can accept.
// The zero Recipient accepts everything. It is not a security check: a broker checks its own grant before it sends.
type Recipient struct {
	// Rights, unless nil, say which messages the client may receive, and which of its subscriptions are suspended.
	// Other messages take no room in its queue, and a shared subscription gives them to another member.
	Rights *auth.Reception `cbor:",omitempty"`
	// OrgGroups makes the session's shared subscriptions those of the whole organisation.
	// Otherwise it shares only with sessions of the same owner.
	OrgGroups bool `cbor:",omitempty"`
	// Window is how many unacknowledged messages the client takes. If it is set, the holder of a
	// session that is not persistent gets a Delivery.Ticket with each shared message, and must Ack it.
	Window int `cbor:",omitempty"`
	// Stalled says that the client is not reading, so that other members of its groups come first.
	Stalled bool `cbor:",omitempty"`
}

// A RightsSource returns the Recipient of a session that nobody holds. Its Rights allow nothing if the owner may not
// connect. It returns nil if the rights can only be found from the client's credential; the last rights then stay.
type RightsSource func(context.Context, SessionID) (*Recipient, error)

// A RightsFollower is an engine in this process that keeps the rights of disconnected clients up to date.
// Until it has an answer about a session, it queues every message for that session for which there is room.
type RightsFollower interface {
	// FollowRights sets whom the engine asks, from now on until it is closed.
	FollowRights(RightsSource)
	// RightsChanged says that the rights of an owner may have changed, or those of its whole organisation if
	// its kind is AnyKind, or everybody's if it has none. It does not wait. The error is ErrClosed or nil.
	RightsChanged(who auth.Principal) error
}
