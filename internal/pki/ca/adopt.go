package ca

import (
	"context"
	"crypto/sha256"
	"crypto/x509"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// WhenVerified registers fn, which is called with each verified client certificate and the
// organisation of its authority. Call it before the first client connects.
func (c *CA) WhenVerified(fn func(context.Context, auth.OrgID, *x509.Certificate)) { c.verified = fn }

// Adopt enters a verified certificate of p that a restored ledger lacks. An entry
// that exists, revoked or not, stays as it is.
func (c *CA) Adopt(ctx context.Context, p auth.Principal, cert *x509.Certificate) error {
	a, err := c.anchorOf(ctx, cert.AuthorityKeyId)
	if err != nil || c.from != nil { // an authority in its own process has not forgotten it
		return err
	}
	hash := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return c.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		const q = `INSERT INTO ca_certificate (serial, profile, issuer, org, kind, name, key_hash, state, not_before, not_after, reserved_at, issued_at)
			VALUES ($1, $2, $3, $4, $5, $6, $7, 'issued', $8, $9, $10, $10) ON CONFLICT (serial) DO NOTHING`
		_, err := tx.ExecContext(ctx, q, hexSerial(cert.SerialNumber), profileDevice, hexSerial(a.cert.SerialNumber),
			string(p.Org), int64(p.Kind), p.ID, hash[:], cert.NotBefore.UnixMicro(), cert.NotAfter.UnixMicro(), c.clock().UnixMicro())
		return errs.While("adopt certificate", err)
	})
}
