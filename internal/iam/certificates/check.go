package certificates

import (
	"context"
	"crypto/x509"
	"database/sql"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Shown is a certificate that a client has presented, as it stands in the
// Credential of its Ref.
type Shown struct {
	Serial    string
	Authority string // its key identifier
	Key       string // the client's, as KeyOf names it
}

// ShownOf returns what identifies c.
func ShownOf(c *x509.Certificate) Shown {
	return Shown{SerialOf(c), fmt.Sprintf("%x", c.AuthorityKeyId), KeyOf(c.RawSubjectPublicKeyInfo)}
}

// Proof returns the certificate as a grant names its credential.
func (s Shown) Proof() string { return "cert:" + s.Serial + ":" + s.Authority + ":" + s.Key }

// EnabledDevice returns the device or gateway p, unless it or its organisation
// is disabled.
func EnabledDevice(ctx context.Context, tx *store.Tx, p auth.Principal) (records.Device, error) {
	o, err := records.ReadOrg(ctx, tx, p.Org)
	if err != nil {
		return records.Device{}, err
	}
	typ, id := p.TypeAndID()
	d, err := records.ReadDevice(ctx, tx, p.Org, typ, id)
	if err != nil {
		return records.Device{}, err
	}
	if o.Disabled || d.Disabled {
		return records.Device{}, errs.E(errs.Denied, "device %q is disabled", id)
	}
	return d, nil
}

// CheckCertificate checks that device p was given the certificate, and that it
// was not revoked since, and tells whether p has presented it before, and when it ends.
// It must not have ended by the time at. That it is ours, TLS has verified.
func CheckCertificate(ctx context.Context, r *Service, p auth.Principal, serial string, at time.Time) (known bool, ends time.Time, err error) {
	typ, id := p.TypeAndID()
	const q = `SELECT used_at <> 0, not_after FROM device_certificate
		WHERE serial = $1 AND org = $2 AND type = $3 AND device = $4 AND not_after > $5`
	var end int64
	err = r.core.DB.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) error {
		return store.NoRow(tx.QueryRowContext(ctx, q, serial, p.Org, typ, id, at.UnixMicro()).Scan(&known, &end), refusals.ErrCertificateBad)
	})
	if err != nil {
		return false, ends, err
	}
	return known, store.FromMicros(end), Unrevoked(ctx, r, serial)
}

// Preload caches the results of CheckCertificate for many certificates: in Account.Presented, and in the
// authority. holders has the account that claims each serial number.
func Preload(ctx context.Context, r *Service, holders map[string]*access.Account) error {
	missing := map[auth.OrgID][]string{}
	for serial, a := range holders {
		if c := a.Presented.Load(); c == nil || c.Serial != serial {
			missing[a.Principal.Org] = append(missing[a.Principal.Org], serial)
		}
	}
	cache := func(rows *sql.Rows) error {
		var holder auth.Principal
		var c access.HeldCertificate
		if err := rows.Scan(&holder.Org, &holder.ID, &c.Serial, store.UnixTime(&c.Ends)); err != nil {
			return err
		}
		if a := holders[c.Serial]; a.Principal.Org == holder.Org && a.Principal.ID == holder.ID {
			a.Presented.Store(&c)
		}
		return nil
	}
	// With a condition on org, SQLite might read all the organisation's certificates.
	const q = `SELECT org, type || ':' || device, serial, not_after FROM device_certificate WHERE used_at <> 0 AND serial IN`
	for org, serials := range missing {
		if err := store.EachIn(iam.ForOrg(ctx, org), r.core.DB, cache, q, serials); err != nil {
			return fmt.Errorf("preload certificates: %w", err)
		}
	}
	return r.core.Issuer.Preload(ctx, slices.Collect(maps.Keys(holders)))
}

// Unrevoked asks the authority about a certificate.
func Unrevoked(ctx context.Context, r *Service, serial string) error {
	number, ok := new(big.Int).SetString(serial, 16)
	if !ok {
		return refusals.ErrCertificateBad
	}
	revoked, err := r.core.Issuer.Revoked(ctx, number)
	if err != nil {
		return fmt.Errorf("ask for revocation: %w", err)
	}
	if revoked {
		return refusals.ErrCertificateBad
	}
	return nil
}
