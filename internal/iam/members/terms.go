package members

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// decideTerms records an administrator's change of a member from a sign-in provider, so that it survives the next
// sign-in. An administrator can reduce the access that the provider gives. A change that would extend it is refused.
func decideTerms(ctx context.Context, tx *store.Tx, old records.Member, changed *records.Member) error {
	if old.Terms.Invited {
		return decideEnd(ctx, tx, old, changed)
	}
	if err := decideRole(ctx, tx, old, changed); err != nil {
		return err
	}
	if err := decideLimit(old, changed); err != nil {
		return err
	}
	return decideEnd(ctx, tx, old, changed)
}

func decideRole(ctx context.Context, tx *store.Tx, old records.Member, changed *records.Member) error {
	given := old.Terms.ProviderRole
	switch changed.Role {
	case old.Role:
		return nil
	case given:
		changed.Terms.RoleLimit = ""
		return nil
	}
	isLower, err := records.RoleIncludes(ctx, tx, old.Org, given, changed.Role)
	if err != nil {
		return err
	}
	if !isLower {
		return errs.E(errs.Conflict, "role: the sign-in provider decides this member's highest role, which is %q, and %q allows more; "+
			"change their group at the provider, add them to a team, or invite them with that role", given, changed.Role)
	}
	changed.Terms.RoleLimit = changed.Role
	return nil
}

func decideEnd(ctx context.Context, tx *store.Tx, old records.Member, changed *records.Member) error {
	asked := changed.Expires
	changed.Expires = old.Expires
	// A program may send back the time that it has read, without its fraction. That sets no end.
	if asked.Sub(old.Expires).Abs() < time.Second {
		return nil
	}
	if asked.IsZero() && old.Terms.End.IsZero() {
		return errs.E(errs.Conflict, "expires: the sign-in provider decides how long this membership lasts, and each sign-in renews it; "+
			"for a membership without an end, remove the member and invite the person")
	}
	changed.Terms.End = asked
	changed.Expires = changed.Terms.Expires()
	if !changed.Expires.Equal(asked) {
		iam.Warn(ctx, tx, "the membership still lasts only until %s UTC, unless they sign in through the provider again",
			changed.Expires.UTC().Format("2006-01-02 15:04"))
	}
	return nil
}

// RoleOnTerms returns m's effective role when their provider gives another role. That is the lesser of the provider's
// role and the role that an administrator has set, or "" if each of the two allows something that the other does not.
func RoleOnTerms(ctx context.Context, tx *store.Tx, m records.Member, given string) (string, error) {
	if m.Terms.Invited {
		return m.Role, nil
	}
	limit := m.Terms.RoleLimit
	if limit == "" {
		return given, nil
	}
	limitIsLower, err := records.RoleIncludes(ctx, tx, m.Org, given, limit)
	if err != nil || limitIsLower {
		return limit, err
	}
	givenIsLower, err := records.RoleIncludes(ctx, tx, m.Org, limit, given)
	if err != nil || givenIsLower {
		return given, err
	}
	return "", nil
}

// IsRestricted reports whether an administrator has reduced the access that m's role, or m's provider, gives.
func IsRestricted(m records.Member) bool {
	isLimited := m.Limited && (!m.Provided || m.Terms.OwnLimit)
	return m.Disabled || m.AccountDisabled || isLimited || m.Terms.Invited || m.Terms.RoleLimit != "" || !m.End().IsZero()
}

// isRestricted is IsRestricted in SQL, for a row m of member and its row p of person.
const isRestricted = `(m.disabled OR p.disabled OR m.own_limit OR m.invited OR m.role_limit <> '' OR m.ends_at <> 0
	OR m.provider = '' AND (m.limited OR m.expires_at <> 0))`
