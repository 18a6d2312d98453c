package applications

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ImportApplication is CreateApplication for an API key of another server, which keeps p.Key and p.Disabled.
func (r *Service) ImportApplication(ctx context.Context, a iam.Actor, p records.Application) (records.Application, secret.String, error) {
	if err := a.MayAdminister(); err != nil {
		return records.Application{}, secret.String{}, err
	}
	if org, ok := OrgOfKey(p.Key); !ok || org != p.Org {
		return records.Application{}, secret.String{}, errs.E(errs.Invalid, "key must be a-%s- and ten lower-case letters or digits", string(p.Org))
	}
	return r.create(ctx, a, p)
}

// An Owner has the facts about a member that an export needs in addition to the membership.
type Owner struct {
	ShutOut bool   // disabled or locked, also for the whole server, so that their API keys do not work
	Email   string // confirmed or not
}

// Owner describes a member to somebody who may change the whole organisation.
func (r *Service) Owner(ctx context.Context, a iam.Actor, org auth.OrgID, person string) (Owner, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.OrgWrite, rbac.WholeOrg)
	if err != nil {
		return Owner{}, err
	}
	p, err := store.Read(ctx, r.core, func(tx *store.Tx) (records.Person, error) {
		if _, err := records.ReadMember(ctx, tx, org, person); err != nil {
			return records.Person{}, err
		}
		return records.ReadPerson(ctx, tx, person)
	})
	if err != nil {
		return Owner{}, err
	}
	locked := r.access.Unlocked(ctx, access.LockedPrincipal(auth.Principal{Org: org, Kind: auth.Person, ID: person}))
	if locked != nil && errs.CodeOf(locked) != errs.Denied {
		return Owner{}, locked
	}
	return Owner{ShutOut: p.Disabled || locked != nil, Email: p.Email}, nil
}
