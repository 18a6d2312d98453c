package verify

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// anonymous returns the grant of a client without a name. Where its
// organisation does not let in such clients, it is refused like anybody.
func (r *Service) anonymous(ctx context.Context, ref auth.Ref) (*auth.Grant, error) {
	a, err := r.anonymousAccount(ctx, ref.Principal)
	if err != nil {
		return nil, err
	}
	return r.grant(ctx, a, auth.Ref{Principal: ref.Principal, Client: ref.Client, Credential: "anonymous", Address: ref.Address})
}

// anonymousAccount returns the account that an organisation's clients without a name have, if it lets them in.
func (r *Service) anonymousAccount(ctx context.Context, p auth.Principal) (*access.Account, error) {
	a := &access.Account{Principal: p}
	err := r.core.DB.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
		o, err := records.ReadOrg(ctx, tx, p.Org)
		if err != nil {
			return refusals.Nobody(err)
		}
		a.Settings, a.Disabled, a.Home = o.TopicSettings, o.Disabled, o.Home
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !a.Settings.Hemtjanst || !a.Home.Anonymous {
		return nil, refusals.ErrNotAnonymous
	}
	return a, nil
}
