package people

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RemovedMembers lists the former members who may not come back through single sign-on.
func (r *Service) RemovedMembers(ctx context.Context, a iam.Actor, org auth.OrgID, p iam.Page) ([]members.Removed, string, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.MemberRead, rbac.WholeOrg)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	key, err := p.Position("removed", 1)
	if err != nil {
		return nil, "", err
	}
	// Their accounts are no longer the organisation's, so only a transaction for all can read their names.
	all, err := store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) ([]members.Removed, error) {
		return members.ReadRemoved(ctx, tx, org, key[0], size+1)
	})
	if err != nil {
		return nil, "", err
	}
	all, next := iam.Cut(all, size, func(x members.Removed) string { return iam.Cursor("removed", x.Person) })
	return all, next, nil
}

// Readmit lets a removed member, named by id or address, come back through single sign-on. They may then get any
// role that a provider gives, so the actor must have the rights of all those roles.
func (r *Service) Readmit(ctx context.Context, a iam.Actor, org auth.OrgID, who string) error {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.MemberWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	if err := iam.CheckText("person", who, 254); err != nil {
		return err
	}
	return r.core.ChangeMany(ctx, a, func(tx *store.Tx) ([]iam.Effect, error) {
		providers, err := sealed.List(ctx, tx, (*SignInProvider).ScanRow, `SELECT `+providerColumns+` FROM sign_in_provider WHERE org = $1`, org)
		if err != nil {
			return nil, err
		}
		for _, p := range providers {
			if err := p.mayGive(ctx, tx, h); err != nil {
				return nil, err
			}
		}
		people, err := members.Readmit(ctx, tx, org, strings.TrimSpace(who))
		if err != nil {
			return nil, err
		}
		did := make([]iam.Effect, len(people))
		for i, person := range people {
			did[i] = iam.Effect{Org: org, Action: "member.readmit", Target: person}
		}
		return did, nil
	})
}
