package verify

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// ApplicationActor returns the actor that an API key and its token stand for. It is for an interface that
// receives both with every request.
func (r *Service) ApplicationActor(ctx context.Context, key string, token secret.String, address string) (iam.Actor, error) {
	a, _, err := r.byKey(ctx, key, token, address)
	if err != nil {
		return iam.Actor{}, err
	}
	return iam.Actor{Principal: a.Principal, Address: address}, nil
}

// byKey returns the account of an API key, and the result of checking its token.
func (r *Service) byKey(ctx context.Context, key string, token secret.String, address string) (*access.Account, access.Accepted, error) {
	p := auth.Principal{Kind: auth.Application, ID: key}
	p.Org, _ = applications.OrgOfKey(key) // a malformed key has no account
	var with access.Accepted
	a, err := r.access.Account(ctx, p, func(a *access.Account) (ok bool) {
		with, ok = credentials.ByToken(r.credentials, a, token)
		return ok
	})
	switch {
	case err != nil:
	case !with.Expires.IsZero() && !r.core.Clock().Before(with.Expires):
		err = refusals.ErrEnded
	case a.Disabled:
		err = refusals.ErrDisabled
	case access.RightsIn(a.Parts).Set() == 0:
		_ = r.refuseFrom(ctx, p, address, a.NoRights()) // for the record; the token is right, so its holder may know why
		return nil, with, a.NoRights()
	}
	if err != nil {
		return nil, with, r.refuseFrom(ctx, p, address, err)
	}
	if err := r.access.UnlockedActor(ctx, iam.Actor{Principal: p, Address: address}, p.Org); err != nil {
		return nil, with, r.refuseFrom(ctx, p, address, err)
	}
	r.uses.Note(a, with.Version, r.core.Now(), credentials.HostOf(address))
	return a, with, nil
}
