package devices

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/big"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Reasons of RFC 5280, section 5.3.1.
const (
	ReasonUnspecified = 0
	ReasonSuperseded  = 4
	ReasonCessation   = 5
)

// A Certificate is one that a device was given and that has not ended.
type Certificate struct {
	Serial     string // 32 hexadecimal digits
	Issued     time.Time
	NotAfter   time.Time
	Generation int64     // counts the renewals since it enrolled, from 1
	Key        string    // the SHA-256 of its public key, in hexadecimal; empty: not known
	Used       time.Time // when it was first presented; zero: it was not
}

// ScanRow reads the value from a database row.
func (c *Certificate) ScanRow(row store.Scanner) error {
	var key []byte
	err := row.Scan(&c.Serial, store.UnixTime(&c.Issued), store.UnixTime(&c.NotAfter), &c.Generation, &key, store.Time(&c.Used))
	c.Key = hex.EncodeToString(key)
	return err
}

// LiveCertificates returns the certificates of a device that are still in force.
func LiveCertificates(ctx context.Context, r *Service, org auth.OrgID, typ, id string) ([]Certificate, error) {
	return r.certificatesEndingAfter(ctx, org, typ, id, r.core.Now())
}

func (r *Service) certificatesEndingAfter(ctx context.Context, org auth.OrgID, typ, id string, after time.Time) ([]Certificate, error) {
	const q = `SELECT serial, issued_at, not_after, generation, key_hash, used_at FROM device_certificate
		WHERE org = $1 AND type = $2 AND device = $3 AND not_after > $4 ORDER BY issued_at, serial`
	return iam.List[Certificate](iam.ForOrg(ctx, org), r.core, q, org, typ, id, after.UnixMicro())
}

// RevokeLive revokes those certificates of a device that match chooses; missing
// is returned if there is none. The authority comes before our own rows: if we
// stop between the two, a certificate is refused that should be, not let in.
func RevokeLive(ctx context.Context, r *Service, a iam.Actor, p rbac.Permission, org auth.OrgID, typ, id string, reason int,
	match func(Certificate) bool, missing error) error {
	d, err := Controlled(ctx, r, a, p, org, typ, id)
	if err != nil {
		return err
	}
	live, err := r.certificatesEndingAfter(ctx, org, typ, id, time.Time{}) // an expired one could still be renewed
	if err != nil {
		return err
	}
	for _, c := range live {
		if !match(c) {
			continue
		}
		if err := r.revokeHeld(ctx, c.Serial, reason, d.Affected()); err != nil {
			return iam.Outage.Wrap(err)
		}
		missing = nil
	}
	return missing
}

// revokeHeld is Revoke for a certificate that may be in use. It has the affected clients checked again.
func (r *Service) revokeHeld(ctx context.Context, serial string, reason int, affected []auth.Principal) error {
	e := iam.Effect{Affected: affected}
	return r.core.LogAhead(ctx, e, func() error {
		defer r.core.Announce(e) // a commit that fails may have happened
		return Revoke(ctx, r, serial, reason)
	})
}

// Revoke revokes one certificate. An unknown serial number is not an error.
func Revoke(ctx context.Context, r *Service, serial string, reason int) error {
	n, ok := new(big.Int).SetString(serial, 16)
	if !ok {
		return fmt.Errorf("serial number %q is not hexadecimal", serial)
	}
	err := r.core.Issuer.Revoke(ctx, n, reason)
	if err != nil && errs.CodeOf(err) == errs.NotFound {
		return nil // what the authority does not know is not good
	}
	return errs.While("revoke certificate", err)
}
