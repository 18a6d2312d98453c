package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// External returns the unregistered client that an issuer's tokens name by subject,
// or that a login service has accepted under that user name.
func External(org auth.OrgID, issuer, subject string) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.External, ID: issuer + ":" + subject}
}

// Externals returns the unregistered clients that can have a subject: one for each issuer
// that accepts such clients, and one for a login service.
func Externals(ctx context.Context, tx *store.Tx, org auth.OrgID, subject string) ([]auth.Principal, error) {
	const q = `SELECT name FROM issuer WHERE org = $1 AND unregistered UNION ALL SELECT name FROM login_service WHERE org = $1`
	issuers, err := store.Column[string](ctx, tx, q, org)
	if err != nil {
		return nil, errs.While("list issuers", err)
	}
	var all []auth.Principal
	for _, issuer := range issuers {
		all = append(all, External(org, issuer, subject))
	}
	return all, nil
}
