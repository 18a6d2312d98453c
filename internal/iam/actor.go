package iam

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Actor is who asks for something, as its face has authenticated it. Nothing
// in it is taken from the request itself.
type Actor struct {
	Principal auth.Principal
	Admin     bool // administrator of the installation
	Address   string
	RequestID string
	Session   string    // the id of a person's session; empty for others
	Expires   time.Time // of that session
	Verified  bool      // the session was proved with a second factor
	// Provider is the sign-in provider that the session came from, and Within the
	// organisation that it is for; both are empty for any other.
	Provider string
	Within   auth.OrgID
	// Scoped says that it is an access token with which somebody, or something, works
	// in a's name: it may do what Scope says, and of that what a may.
	Scoped bool
	Scope  rbac.Set
	// Unattended says that the server acts for a in the background, from no address.
	Unattended bool
	// Ceiling, if set, is the rights of somebody else for whom a reads: it may then do only what both may.
	Ceiling *rbac.Held
	// Reach, if set, is that of the route, automation or link that acts as a.
	Reach *Reach
}

// A StoredActor is whose rights some later work has, with what limited them in the request that set it up.
// Its JSON is part of the stored format.
type StoredActor struct {
	Principal auth.Principal `json:"principal"`
	Verified  bool           `json:"verified,omitempty"`
	Provider  string         `json:"provider,omitempty"`
	Within    auth.OrgID     `json:"within,omitempty"`
	Scoped    bool           `json:"scoped,omitempty"`
	Scope     []string       `json:"scope,omitempty"`
	Reach     *Reach         `json:"reach,omitempty"`
}

// Stored returns the part of a that outlasts its request.
func (a Actor) Stored() StoredActor {
	return StoredActor{Principal: a.Principal, Verified: a.Verified, Provider: a.Provider, Within: a.Within, Scoped: a.Scoped, Scope: a.Scope.Names(),
		Reach: a.Reach}
}

// noOrg is an id that no organisation can have.
const noOrg auth.OrgID = "-"

// Ended returns x for work whose owner's membership has ended. It has no rights, even if that person joins again.
// It is confined to an organisation that cannot exist, which earlier releases understand too.
func (x StoredActor) Ended() StoredActor {
	x.Within = noOrg
	return x
}

// HasEnded reports whether x is a result of Ended.
func (x StoredActor) HasEnded() bool { return x.Within == noOrg }

// HandedTo returns the actor for work that passes from x to another owner. Its reach, and a scope that limited x, stay.
func (x StoredActor) HandedTo(to StoredActor) StoredActor {
	to.Scoped, to.Scope, to.Reach = x.Scoped, x.Scope, x.Reach
	return to
}

// Actor returns the actor as whom the server does the work.
func (x StoredActor) Actor() Actor {
	a := Actor{Principal: x.Principal, Verified: x.Verified, Provider: x.Provider, Within: x.Within, Scoped: x.Scoped, Unattended: true}
	a.Scope, a.Reach = rbac.Stored(strings.Join(x.Scope, " ")), x.Reach
	return a
}

// Self reports whether a is a person, and not something that works in their name:
// that never reaches their account.
func (a Actor) Self() bool { return a.Principal.Kind == auth.Person && !a.Scoped }

// MayStandBehind refuses what works in a person's name where it would leave
// something with their rights behind.
func (a Actor) MayStandBehind() error {
	if a.Scoped && a.Principal.Kind == auth.Person {
		return errs.E(errs.Denied, "an application that acts on your behalf cannot create API keys or enrolment tokens; do it yourself")
	}
	return nil
}

// MayAdminister checks that a may do what concerns the whole installation.
func (a Actor) MayAdminister() error {
	if !a.Admin {
		return errs.E(errs.Denied, "only an administrator may do this")
	}
	return nil
}

// Caller returns whose share of the server a request of a takes. org is an organisation that a
// belongs to, or "".
func (a Actor) Caller(org auth.OrgID) inflight.Caller {
	name := a.Principal.String()
	return inflight.Caller{Tenant: cmp.Or(string(org), string(a.Principal.Org), name), Name: name}
}

// NoOrg returns the error for an unknown organisation.
func NoOrg(org auth.OrgID) error {
	return errs.UnknownOrg.E(errs.NotFound, "organisation %q not found", string(org))
}

// Record appends what a did to the audit log, in the transaction of the change.
func (a Actor) Record(ctx context.Context, tx *store.Tx, org auth.OrgID, action, target string, detail map[string]any) error {
	return audit.Append(ctx, tx, Effect{Org: org, Action: action, Target: target, Detail: detail}.Event(a))
}
