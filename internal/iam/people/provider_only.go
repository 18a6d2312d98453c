package people

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A ProviderOnlyError refuses the correct password or passkey of somebody who could reach nothing with it.
type ProviderOnlyError struct {
	Org auth.OrgID // whose provider signs them in
	err error
}

// Error returns the refusal.
func (e *ProviderOnlyError) Error() string { return e.err.Error() }

// Unwrap returns the refusal with its code.
func (e *ProviderOnlyError) Unwrap() error { return e.err }

// providerOrg returns the organisation whose provider signs a person in, unless they have
// a membership that a password would open. Otherwise it returns "".
func providerOrg(ctx context.Context, tx *store.Tx, person string) (auth.OrgID, error) {
	const q = `SELECT org FROM member WHERE person = $1 AND provider <> ''
		AND NOT EXISTS (SELECT 1 FROM member WHERE person = $1 AND provider = '')
		AND NOT EXISTS (SELECT 1 FROM person WHERE id = $1 AND admin) ORDER BY org LIMIT 1`
	orgs, err := store.Column[auth.OrgID](ctx, tx, q, person)
	if err != nil || len(orgs) == 0 {
		return "", errs.While("look for a sign-in provider", err)
	}
	return orgs[0], nil
}

// refuseProviderOnly returns a ProviderOnlyError if a person must sign in through their provider.
func refuseProviderOnly(ctx context.Context, tx *store.Tx, person string) error {
	org, err := providerOrg(ctx, tx, person)
	if err != nil || org == "" {
		return err
	}
	refusal := errs.E(errs.Denied, "your organisation uses single sign-on, so a password or passkey does not open it; "+
		"choose \"Sign in with your organisation\" in the console and enter %s, or run keepmq login --browser", string(org))
	return &ProviderOnlyError{Org: org, err: refusal}
}

// ProviderOnly reports whether all of a's memberships come from single sign-on, so that a password is of no use.
func (r *Service) ProviderOnly(ctx context.Context, a iam.Actor) (bool, error) {
	org, err := store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) (auth.OrgID, error) {
		return providerOrg(ctx, tx, a.Principal.ID)
	})
	return org != "", err
}

// warnProviderOnly tells a person who sets a password if it is of no use.
func warnProviderOnly(ctx context.Context, tx *store.Tx, person string) error {
	org, err := providerOrg(ctx, tx, person)
	if org != "" {
		iam.Warn(ctx, tx, "you sign in through single sign-on; this password works only once another organisation has invited you")
	}
	return err
}
