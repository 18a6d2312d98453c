package records

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Lapse is the reason why something that runs on its owner's rights has stopped. The empty Lapse means that it has not.
type Lapse string

// The lapses. Their values are part of the API.
const (
	OwnerRemoved    Lapse = "owner_removed"
	OwnerSuspended  Lapse = "owner_suspended"
	OwnerDisabled   Lapse = "owner_disabled"
	OwnerExpired    Lapse = "owner_expired"
	OwnerSignInDue  Lapse = "owner_sign_in_due"
	OwnerLocked     Lapse = "owner_locked"
	OwnerLacksRight Lapse = "owner_lacks_rights"
	ServiceDisabled Lapse = "service_disabled"
	MakerDisabled   Lapse = "maker_key_disabled"
)

var lapseTexts = map[Lapse]struct{ cause, remedy string }{
	OwnerRemoved:   {"its owner was removed", ""},
	OwnerSuspended: {"its owner is suspended", "end the suspension with keepmq member enable"},
	OwnerDisabled:  {"its owner's account is disabled", "have the server's administrator enable that"},
	OwnerExpired:   {"its owner's membership has expired", "extend that with keepmq member set"},
	OwnerSignInDue: {"its owner's membership through single sign-on has expired, or the provider has ended it",
		"have them sign in again, which takes an enabled provider and a group that has a role"},
	OwnerLocked:     {"its owner is locked", "lift the lock (keepmq lock list)"},
	OwnerLacksRight: {"its owner has lost the rights for it", "give them the rights again"},
	ServiceDisabled: {"its service account is disabled", "enable that with keepmq service enable"},
	MakerDisabled:   {"the API key that owns it is disabled", "enable that with keepmq app enable"},
}

// Cause says what has happened, in words that name nobody.
func (l Lapse) Cause() string { return lapseTexts[l].cause }

// Explain returns the cause and its remedy, or "" for no lapse. The parameter otherwise is a remedy that does not need the owner.
func (l Lapse) Explain(otherwise string) string {
	text := lapseTexts[l]
	switch {
	case l == "":
		return ""
	case text.remedy == "":
		return text.cause + "; " + otherwise
	}
	return text.cause + "; " + text.remedy + ", or " + otherwise
}

// OfKey is Explain for an API key.
func (l Lapse) OfKey() string {
	if l == ServiceDisabled {
		return l.Explain("use another key") // a service account's key cannot be taken over
	}
	return l.Explain("take the key over with keepmq app set, and replace its token")
}

// A Standing is the state of an owner, with that of the owners above it if it is an API key.
type Standing struct {
	Lapse Lapse
	// Rights are what the owner holds, or would hold without the Lapse.
	Rights rbac.Held
	Until  time.Time // when the membership behind it ends; zero: never
}

// ReadStanding returns the standing of a person, an API key or a service account. It knows nothing of locks.
func ReadStanding(ctx context.Context, tx *store.Tx, org auth.OrgID, owner auth.Principal, now time.Time) (Standing, error) {
	s, err := readStanding(ctx, tx, org, owner, now, MaxMakers+1)
	if err != nil && errs.CodeOf(err) == errs.NotFound {
		return Standing{Lapse: OwnerRemoved}, nil
	}
	return s, err
}

// readStanding follows at most a number of API keys.
func readStanding(ctx context.Context, tx *store.Tx, org auth.OrgID, owner auth.Principal, now time.Time, keys int) (Standing, error) {
	switch owner.Kind {
	case auth.System:
		all, err := roleSet(ctx, tx, org, rbac.Owner)
		return Standing{Rights: rbac.Held{{Set: all}}}, err
	case auth.Person:
		return memberStanding(ctx, tx, org, owner.ID, now)
	case auth.Service:
		return serviceStanding(ctx, tx, org, owner.ID)
	}
	if keys == 0 {
		return Standing{Lapse: OwnerLacksRight}, nil
	}
	key, err := ReadApplication(ctx, tx, org, owner.ID)
	if err != nil {
		return Standing{}, err
	}
	own, err := key.Own(ctx, tx)
	if err != nil {
		return Standing{}, err
	}
	s, err := readStanding(ctx, tx, org, key.Maker, now, keys-1)
	s.Rights = s.Rights.Within(own)
	if key.Disabled && s.Lapse == "" {
		s.Lapse = MakerDisabled
	}
	return s, err
}

func serviceStanding(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (Standing, error) {
	service, err := ReadService(ctx, tx, org, id)
	if err != nil {
		return Standing{}, err
	}
	rights, err := service.Rights(ctx, tx)
	s := Standing{Rights: rbac.Held{rights}}
	if service.Disabled {
		s.Lapse = ServiceDisabled
	}
	return s, err
}

func memberStanding(ctx context.Context, tx *store.Tx, org auth.OrgID, person string, now time.Time) (Standing, error) {
	m, err := ReadMemberRights(ctx, tx, org, person)
	if err != nil {
		return Standing{}, err
	}
	parts, err := MemberParts(ctx, tx, m)
	if err != nil {
		return Standing{}, err
	}
	s := Standing{Until: m.Expires}
	for _, part := range parts {
		s.Rights = append(s.Rights, part.Rights)
	}
	switch m.State(now) {
	case MemberDisabled:
		s.Lapse = OwnerSuspended
		everywhere, err := store.Value[bool](ctx, tx, `SELECT disabled FROM person WHERE id = $1`, person)
		if everywhere {
			s.Lapse = OwnerDisabled
		}
		return s, err
	case MemberLapsed:
		s.Lapse = OwnerSignInDue
	case MemberExpired:
		s.Lapse = OwnerExpired
	}
	return s, nil
}

// JoinedAfter reports whether owner is a person whose present membership began after t. If so, anything that
// they set up at t is a leftover of an earlier membership, which earlier releases did not remove.
func JoinedAfter(ctx context.Context, from store.Viewer, org auth.OrgID, owner auth.Principal, t time.Time) (bool, error) {
	if owner.Kind != auth.Person {
		return false, nil
	}
	const q = `SELECT EXISTS (SELECT 1 FROM member WHERE org = $1 AND person = $2 AND created_at > $3)`
	later, err := store.Value[bool](ctx, from, q, org, owner.ID, t.UnixMicro())
	return later, errs.While("read a membership's start", err)
}

// Widest returns the largest part of held that one key can have. Teams may give different permissions in
// different groups, but a key has one set of permissions for one list of groups.
func Widest(held rbac.Held) rbac.Rights {
	scopes := []rbac.Rights{{}} // from wide to narrow
	var groups []string
	for _, part := range held {
		groups = append(groups, part.Groups...)
	}
	groups = iam.Tidy(groups)
	if len(groups) <= MaxGroupsOf {
		scopes = append(scopes, rbac.Rights{Limited: true, Groups: groups})
	}
	var best rbac.Rights
	for _, scope := range append(scopes, held...) {
		candidate := rbac.Rights{Limited: scope.Limited, Groups: scope.Groups}
		for _, name := range held.Set().Names() {
			scope.Set = rbac.Stored(name)
			if held.Covers(scope) {
				candidate.Set |= scope.Set
			}
		}
		if len(candidate.Set.Names()) > len(best.Set.Names()) {
			best = candidate
		}
	}
	return best
}
