package credentials

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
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
		issuers, err := r.tokenIssuers(ctx, tx, d)
		if err != nil {
			return false, err
		}
		more, err := r.certificateIssuers(ctx, tx, d)
		if err != nil {
			return false, err
		}
		for _, issuer := range append(issuers, more...) {
			isCustomer, err := r.mayBeCustomer(ctx, tx, d.Org, issuer)
			if err != nil || isCustomer {
				return isCustomer, err
			}
		}
		return false, nil
	})
}

// tokenIssuers returns who was shown the valid tokens of d.
func (r *Service) tokenIssuers(ctx context.Context, tx *store.Tx, d records.Device) ([]auth.Principal, error) {
	var origin records.TokenOrigin
	const q = `SELECT ` + records.TokenOriginColumns + ` FROM device d WHERE d.org = $1 AND d.type = $2 AND d.id = $3`
	if err := tx.QueryRowContext(ctx, q, d.Org, d.Type, d.ID).Scan(origin.Fields()...); err != nil {
		return nil, errs.While("read token", err)
	}
	rotatedBy, err := audit.ActorsOf(ctx, tx, d.Org, "device.rotate", d.Name().String())
	if err != nil {
		return nil, err
	}
	issuers := origin.ShownTo(rotatedBy)
	if !origin.HasOverlap(r.core.Now()) {
		issuers = issuers[:min(1, len(issuers))]
	}
	return issuers, nil
}

// certificateIssuers returns everybody who has enrolled d or registered a certificate for it, if it has any or can get one.
func (r *Service) certificateIssuers(ctx context.Context, tx *store.Tx, d records.Device) ([]auth.Principal, error) {
	certified, _, err := records.OtherProofs(ctx, tx, d.Org, d.Name())
	if err != nil {
		return nil, errs.While("look for certificates", err)
	}
	const q = `SELECT maker_kind, maker FROM enrolment WHERE org = $1 AND type = $2 AND device = $3 AND expires_at > $4`
	fields := func(p *auth.Principal) []any { return []any{&p.Kind, &p.ID} }
	issuers, err := store.Collect(ctx, tx, fields, q, d.Org, d.Type, d.ID, r.core.Now().UnixMicro())
	if err != nil || !certified {
		return issuers, errs.While("list enrolment tokens", err)
	}
	for _, action := range []string{"enrolment.create", "certificate.register"} {
		actors, err := audit.ActorsOf(ctx, tx, d.Org, action, d.Name().String())
		if err != nil {
			return nil, err
		}
		for _, actor := range actors {
			issuers = append(issuers, records.ParseLogged(actor))
		}
	}
	if len(issuers) == 0 { // a batch has enrolled it, or the audit log no longer says
		issuers = append(issuers, d.Maker)
	}
	return issuers, nil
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
