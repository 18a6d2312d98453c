package users

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// SetUserRequiresCertificate sets whether a user must show a client certificate. If it
// must, its connections without one end.
func (r *Service) SetUserRequiresCertificate(ctx context.Context, a iam.Actor, org auth.OrgID, name string, required bool) error {
	action := "user.certificate-optional"
	if required {
		action = "user.certificate-required"
	}
	const q = `UPDATE mqtt_user SET require_certificate = $3 WHERE org = $1 AND name = $2`
	return r.changeUser(ctx, a, org, name, action, q, required)
}

// InsertCertified stores the user that a certificate names. It has no rules of its own,
// even if its organisation has none, and nobody knows its password. It sets whom e affects.
func InsertCertified(ctx context.Context, r *Service, tx *store.Tx, p auth.Principal, e *iam.Effect) error {
	if err := r.takeName(ctx, tx, p, e); err != nil {
		return err
	}
	u := records.User{Org: p.Org, Name: p.ID, Created: r.core.Now(), RequireCertificate: true}
	if err := u.Settle(ctx, tx); err != nil {
		return err
	}
	u.Rules, u.DefaultRules = []records.Rule{}, false
	return r.storeUser(ctx, tx, &u, tokens.Fresh{Token: tokens.NewToken()})
}
