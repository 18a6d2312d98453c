package credentials

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// KnownToCustomer reports whether a customer may have issued a token or a certificate of d that still works. That is so unless
// each of them came from the server itself, or from an account that may still see all devices.
func (r *Service) KnownToCustomer(ctx context.Context, a iam.Actor, d records.Device) (bool, error) {
	ctx, _, err := r.access.Permit(ctx, a, d.Org, rbac.DeviceWrite, rbac.WholeOrg)
	if err != nil {
		return false, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (bool, error) {
		var issuers []auth.Principal
		if err := EachIssued(ctx, r, tx, d.Org, d.Name(), func(c Issued) { issuers = append(issuers, c.By) }); err != nil {
			return false, err
		}
		for _, issuer := range issuers {
			isCustomer, err := r.mayBeCustomer(ctx, tx, d.Org, issuer)
			if err != nil || isCustomer {
				return isCustomer, err
			}
		}
		return false, nil
	})
}

// mayBeCustomer reports whether an issuer is unknown, is gone, or is limited to groups.
func (r *Service) mayBeCustomer(ctx context.Context, tx *store.Tx, org auth.OrgID, issuer auth.Principal) (bool, error) {
	if issuer == (auth.Principal{}) {
		return true, nil
	}
	if issuer.Kind != auth.Person && issuer.Kind != auth.Application {
		return false, nil // the server, or a client that has registered the device and got no token
	}
	standing, err := records.ReadStanding(ctx, tx, org, issuer, r.core.Now())
	if err != nil {
		return false, err
	}
	for _, rights := range standing.Rights {
		if !rights.Limited && rights.Set.Has(rbac.DeviceRead) {
			return standing.Lapse != "", nil
		}
	}
	return true, nil
}
