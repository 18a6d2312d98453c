package certificates

import (
	"context"
	"crypto/x509"
	"database/sql"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Readmit accepts a verified certificate that was issued to p after the time of a restored backup. It does so once per device,
// and only if the device's newest known certificate is from before the backup and neither certificate is revoked. Otherwise it
// does nothing, and the usual checks decide. The function adopt enters the certificate in the authority's ledger.
func (r *Service) Readmit(ctx context.Context, p auth.Principal, c *x509.Certificate, backup time.Time,
	adopt func(context.Context, auth.Principal, *x509.Certificate) error) error {
	ctx = iam.ForOrg(ctx, p.Org)
	var before string
	var at Descent
	follows := func(tx *store.Tx) error {
		typ, id := p.TypeAndID()
		const q = `SELECT serial, line, generation + 1 FROM (SELECT * FROM device_certificate
				WHERE org = $1 AND type = $2 AND device = $3 ORDER BY issued_at DESC LIMIT 1) AS newest
			WHERE issued_at <= $4 AND not_after <= $5 AND NOT EXISTS (SELECT 1 FROM device_certificate WHERE serial = $6)
				AND NOT EXISTS (SELECT 1 FROM outside_revocation WHERE org = $1 AND serial = $6)`
		return tx.QueryRowContext(ctx, q, p.Org, typ, id, backup.UnixMicro(), c.NotAfter.UnixMicro(), SerialOf(c)).Scan(&before, &at.Line, &at.Generation)
	}
	err := r.core.DB.View(ctx, follows)
	if err == nil {
		err = Unrevoked(ctx, r, before)
	}
	if err == nil {
		err = adopt(ctx, p, c)
	}
	if err == nil {
		err = Unrevoked(ctx, r, SerialOf(c))
	}
	if err == nil {
		err = r.core.Change(ctx, iam.Actor{Principal: p}, func(tx *store.Tx) (iam.Effect, error) {
			e := iam.Effect{Org: p.Org, Action: "certificate.readmit", Target: p.ID, Detail: map[string]any{"serial": SerialOf(c)}}
			if err := follows(tx); err != nil {
				return e, err
			}
			return e, insertCertificate(ctx, tx, p, c, at, r.core.Now())
		})
	}
	if errors.Is(err, sql.ErrNoRows) || errors.Is(err, refusals.ErrCertificateBad) {
		return nil
	}
	return err
}
