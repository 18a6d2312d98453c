package members

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Leave removes a member whose account is being deleted. It checks no permission. It refuses
// to leave the organisation without an owner, or an API key without the person behind it.
func Leave(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (iam.Effect, error) {
	e := iam.Effect{Org: org, Action: "member.remove", Target: person, Detail: map[string]any{"account_deleted": true}}
	member := auth.Principal{Org: org, Kind: auth.Person, ID: person}
	hadOwner := ownerLeft(ctx, tx, org) == nil
	m, err := records.ReadMember(ctx, tx, org, person)
	if err != nil {
		return e, err
	}
	if err := records.WithdrawInvitationsOnLeave(ctx, tx, m, &e); err != nil {
		return e, err
	}
	if err := access.AffectHolders(ctx, tx, org, &e); err != nil {
		return e, err
	}
	if err := records.ReplaceGroupsOf(ctx, tx, member, nil); err != nil {
		return e, err
	}
	if _, err := tx.ExecContext(ctx, `DELETE FROM member WHERE org = $1 AND person = $2`, org, person); err != nil {
		return e, fmt.Errorf("delete member: %w", err)
	}
	if err := ownerLeft(ctx, tx, org); err != nil && hadOwner {
		return e, err
	}
	err = records.BehindNone(ctx, tx, member)
	if err != nil && errs.CodeOf(err) == errs.Conflict {
		return e, errs.E(errs.Conflict, "the account cannot be deleted yet: in organisation %q %s", string(org), errs.Message(err))
	}
	return e, err
}

// Removal describes the end of some people's memberships.
func Removal(org auth.OrgID, people ...string) resource.Removal {
	removal := resource.Removal{Org: org, Kind: resource.ToMember, Names: people, Label: "member"}
	if len(people) > 1 {
		removal.Label = "members"
	}
	return removal
}
