package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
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
