package engine

import (
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A SessionRule is the part of a Claim that an organisation may change afterwards.
type SessionRule struct {
	DropOldest, EndWhenFull bool // as in Claim
	// MaxExpiry shortens a longer Claim.Expiry, which still counts from the end of the connection. 0 shortens none.
	MaxExpiry time.Duration
}

// SessionRules are the rules for the sessions of one organisation.
type SessionRules struct {
	Groups map[string]SessionRule // by auth.Principal.LimitGroup
	Owners map[string]SessionRule // by auth.Principal.String; they come before Groups
}

// For returns the rule for an owner's sessions, if there is one. The server's own sessions have none.
func (r SessionRules) For(owner auth.Principal) (SessionRule, bool) {
	if owner.Kind == auth.System {
		return SessionRule{}, false
	}
	if len(r.Owners) > 0 {
		if rule, ok := r.Owners[owner.String()]; ok {
			return rule, true
		}
	}
	rule, ok := r.Groups[owner.LimitGroup()]
	return rule, ok
}

// OfflineSince reports whether the queue's client has been offline since t, or longer.
func (q Queue) OfflineSince(t time.Time) bool { return !q.Connected && !q.Since.After(t) }
