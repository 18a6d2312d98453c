package members

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// decideLimit is decideRole for the groups of devices.
func decideLimit(old records.Member, changed *records.Member) error {
	if changed.Limited == old.Limited && slices.Equal(changed.Groups, old.Groups) {
		return nil
	}
	given := strings.Fields(old.Terms.ProviderLimit)
	if len(given) == 0 {
		changed.Terms.OwnLimit = changed.Limited
		return nil
	}
	if !changed.Limited || len(intersect(changed.Groups, given)) < len(changed.Groups) {
		return errs.E(errs.Conflict, "groups: the sign-in provider limits this member to [%s]; "+
			"change their group at the provider or the provider's roles, or invite them with other groups", old.Terms.ProviderLimit)
	}
	changed.Terms.OwnLimit = len(changed.Groups) < len(given)
	return nil
}

func intersect(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(group string) bool { return !slices.Contains(b, group) })
}

// OnProviderLimit returns m as it is when their provider gives some groups of devices; none means all devices.
// It never goes beyond the groups that an administrator has chosen.
func OnProviderLimit(m records.Member, given []string) records.Member {
	m.Terms.ProviderLimit = strings.Join(given, " ")
	switch {
	case m.Terms.Invited:
	case !m.Terms.OwnLimit:
		m.Limited, m.Groups = len(given) > 0, given
	case len(given) > 0:
		m.Groups = intersect(m.Groups, given)
	}
	return m
}

// Update stores the terms, the role and the groups of m. It checks no permission.
func Update(ctx context.Context, tx *store.Tx, m records.Member) error {
	var groups []string
	for _, group := range m.Groups {
		exists, err := records.GroupExists(ctx, tx, m.Org, group) // after a restore, a provider may name one that is gone
		if err != nil {
			return err
		}
		if exists {
			groups = append(groups, group)
		}
	}
	if err := records.UpdateMember(ctx, tx, m); err != nil {
		return err
	}
	return records.ReplaceGroupsOf(ctx, tx, m.Principal(), groups)
}

// ApplyInvitation gives old, a member from a sign-in provider, the role, the groups and the teams of an invitation.
// It returns the result, and checks no permission.
func ApplyInvitation(ctx context.Context, tx *store.Tx, old, invited records.Member) (records.Member, error) {
	m := old
	m.Role, m.Limited, m.Groups = invited.Role, invited.Limited, invited.Groups
	m.Terms.Invited, m.Terms.RoleLimit, m.Terms.OwnLimit = true, "", false
	if err := Update(ctx, tx, m); err != nil {
		return m, err
	}
	for _, team := range invited.Teams {
		if err := addToTeam(ctx, tx, m.Org, team, m.Person); err != nil {
			return m, err
		}
	}
	return records.ReadMember(ctx, tx, m.Org, m.Person)
}
