package records

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// NoInvitation returns the error for an unknown invitation.
func NoInvitation(id string) error {
	return errs.E(errs.NotFound, "invitation %q not found", iam.Clip(id))
}

// WithdrawInvitationsToGroup deletes the invitations to a group that the change e deletes, so that they give no access to a later group of that name.
func WithdrawInvitationsToGroup(ctx context.Context, tx *store.Tx, group string, e *iam.Effect) error {
	return withdrawInvitations(ctx, tx, "group_ids", group, e)
}

// WithdrawInvitationsToTeam is WithdrawInvitationsToGroup for a team.
func WithdrawInvitationsToTeam(ctx context.Context, tx *store.Tx, team string, e *iam.Effect) error {
	return withdrawInvitations(ctx, tx, "teams", team, e)
}

// WithdrawInvitationsOfKey is WithdrawInvitationsToGroup for the API key that has made them.
func WithdrawInvitationsOfKey(ctx context.Context, tx *store.Tx, key string, e *iam.Effect) error {
	return withdrawInvitations(ctx, tx, "maker_key", key, e)
}

// withdrawInvitations deletes the invitations that have a name in a column of names with spaces between them.
func withdrawInvitations(ctx context.Context, tx *store.Tx, column, name string, e *iam.Effect) error {
	list := `' ' || ` + column + ` || ' '`
	q := `DELETE FROM invitation WHERE org = $1 AND replace(` + list + `, $2, '') <> ` + list
	count, err := store.Affected(ctx, tx, q, e.Org, " "+name+" ")
	if err != nil || count == 0 {
		return errs.While("withdraw invitations", err)
	}
	e.AddDetail("withdrawn_invitations", count)
	iam.Warn(ctx, tx, "the open invitations that depend on %s (%d) are withdrawn", name, count)
	return nil
}

// InvitedHash returns the value of member.invited_hash for an address, or "" for none.
func InvitedHash(tx *store.Tx, email string) string {
	return sealed.InvitationEmail.Hash(tx, strings.ToLower(email))
}

// WithdrawInvitationsOfPerson deletes the spare invitations of a member whom the change e removes, who could
// otherwise join again. If a maker is given, it deletes only that maker's invitations.
func WithdrawInvitationsOfPerson(ctx context.Context, tx *store.Tx, person, maker string, e *iam.Effect) error {
	return withdrawSpares(ctx, tx, person, e, func(i spare) bool { return maker == "" || i.maker == maker })
}

// WithdrawInvitationsOnJoin deletes the other invitations to the address at which m, who is stored already, was invited by maker.
// A code that was not mailed proves nothing about the address, so it leaves other customers' invitations alone.
func WithdrawInvitationsOnJoin(ctx context.Context, tx *store.Tx, m Member, maker string, e *iam.Effect) error {
	return withdrawSpares(ctx, tx, m.Person, e, func(i spare) bool {
		if !strings.EqualFold(i.email, m.InvitedEmail) {
			return false
		}
		return m.Mailed || i.confirmed || i.maker == maker || i.within(m)
	})
}

// WithdrawInvitationsOnLeave deletes the spare invitations of a member who is about to leave.
// Anybody can claim an address, so other customers' invitations go only if it is confirmed.
func WithdrawInvitationsOnLeave(ctx context.Context, tx *store.Tx, m Member, e *iam.Effect) error {
	return withdrawSpares(ctx, tx, m.Person, e, func(i spare) bool { return i.confirmed || i.within(m) })
}

// A spare is an open invitation to a member's present address, or to the one at which they were invited.
// Refusing it to that person would not be enough, because its code also makes a new account.
type spare struct {
	id, email     string
	maker         string // a person or an API key
	limited       bool
	groups, teams string // with spaces between them
	confirmed     bool   // the member has proved that the address is theirs
}

// within reports whether the invitation leads to no devices beyond m's.
func (i spare) within(m Member) bool {
	if !m.Limited {
		return true
	}
	return i.limited && containsAll(m.Groups, i.groups) && containsAll(m.Teams, i.teams)
}

func containsAll(list []string, names string) bool {
	for name := range strings.FieldsSeq(names) {
		if !slices.Contains(list, name) {
			return false
		}
	}
	return true
}

// withdrawSpares deletes those of a member's spare invitations that match.
func withdrawSpares(ctx context.Context, tx *store.Tx, person string, e *iam.Effect, match func(spare) bool) error {
	p, err := ReadPerson(ctx, tx, person)
	if err != nil {
		return err
	}
	var invited string
	err = tx.QueryRowContext(ctx, `SELECT invited_hash FROM member WHERE org = $1 AND person = $2`, e.Org, person).Scan(&invited)
	if err != nil {
		return errs.While("read invited address", err)
	}
	scan := func(i *spare, row store.Scanner) error {
		return row.Scan(&i.id, sealed.InvitationEmail.Into(&i.email, &e.Org, &i.id), &i.maker, &i.limited, &i.groups, &i.teams)
	}
	const q = `SELECT id, email, COALESCE(NULLIF(maker, ''), maker_key), limited, group_ids, teams FROM invitation WHERE org = $1`
	all, err := sealed.List(ctx, tx, scan, q, e.Org)
	if err != nil {
		return errs.While("look for invitations", err)
	}
	count := 0
	for _, i := range all {
		present := strings.EqualFold(i.email, p.Email)
		if !present && InvitedHash(tx, i.email) != invited {
			continue
		}
		i.confirmed = present && p.Confirmed
		if !match(i) {
			continue
		}
		if err := store.Exec(ctx, tx, `DELETE FROM invitation WHERE org = $1 AND id = $2`, e.Org, i.id); err != nil {
			return err
		}
		count++
	}
	if count > 0 {
		e.AddDetail("withdrawn_invitations", count)
		iam.Warn(ctx, tx, "the open invitations to this person's address (%d) are withdrawn", count)
	}
	return nil
}
