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

// WithdrawInvitationsToGroup deletes the invitations to a group that the change e deletes, so that they open no later one of its name.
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

// WithdrawInvitationsOfPerson deletes the invitations to the address of a person whom the change e removes, who could
// otherwise join again. With a maker, it deletes only that one's.
func WithdrawInvitationsOfPerson(ctx context.Context, tx *store.Tx, person, maker string, e *iam.Effect) error {
	p, err := ReadPerson(ctx, tx, person)
	if err != nil {
		return err
	}
	type invitation struct{ id, email string }
	scan := func(i *invitation, row store.Scanner) error {
		return row.Scan(&i.id, sealed.InvitationEmail.Into(&i.email, &e.Org, &i.id))
	}
	all, err := sealed.List(ctx, tx, scan, `SELECT id, email FROM invitation WHERE org = $1 AND $2 IN ('', maker, maker_key)`, e.Org, maker)
	all = slices.DeleteFunc(all, func(i invitation) bool { return !strings.EqualFold(i.email, p.Email) })
	if err != nil || len(all) == 0 {
		return errs.While("look for invitations", err)
	}
	for _, i := range all {
		if err := store.Exec(ctx, tx, `DELETE FROM invitation WHERE org = $1 AND id = $2`, e.Org, i.id); err != nil {
			return err
		}
	}
	e.AddDetail("withdrawn_invitations", len(all))
	iam.Warn(ctx, tx, "the open invitations to this person's address (%d) are withdrawn", len(all))
	return nil
}
