package certificates

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Outside is a client certificate that KeepMQ did not issue.
//
// Its serial number and key identify it, so no CA is needed. A fingerprint is not enough for a revocation:
// anybody can turn an ECDSA signature into a second valid one, which changes the fingerprint.
type Outside struct {
	Shown
	Org    auth.OrgID
	Holder auth.Principal // a device, gateway or MQTT user; zero: the certificate names nobody, and may be shared
	Ends   time.Time

	Fingerprint string // empty: not known
}

// holder returns the values of the columns type, device and username.
func (c Outside) holder() (typ, device, user string) {
	switch c.Holder.Kind {
	case auth.Device, auth.Gateway:
		typ, device = c.Holder.TypeAndID()
	case auth.User:
		user = c.Holder.ID
	}
	return typ, device, user
}

// CheckOutside refuses a certificate that is revoked. It reports whether RecordOutside has nothing to add.
func CheckOutside(ctx context.Context, r *Service, c Outside) (recorded bool, err error) {
	const q = `SELECT EXISTS (SELECT 1 FROM outside_revocation WHERE org = $1 AND serial = $2 AND key_hash IN ($3, '` + AnyKey + `'))
			OR EXISTS (SELECT 1 FROM outside_revocation WHERE org = $1 AND serial = '' AND key_hash = $8),
		EXISTS (SELECT 1 FROM outside_certificate WHERE org = $1 AND serial = $2 AND key_hash = $3 AND ends_at >= $4
			AND COALESCE(type, '') = $5 AND COALESCE(device, '') = $6 AND COALESCE(username, '') = $7)
			AND NOT EXISTS (SELECT 1 FROM registered_certificate WHERE org = $1 AND fingerprint = $8 AND serial = '')`
	typ, device, user := c.holder()
	var revoked bool
	row := store.Row(iam.ForOrg(ctx, c.Org), r.core.DB, q, c.Org, c.Serial, c.Key, c.Ends.UnixMicro(), typ, device, user, c.Fingerprint)
	if err := row.Scan(&revoked, &recorded); err != nil {
		return false, fmt.Errorf("look for revocation: %w", err)
	}
	if revoked {
		return false, refusals.ErrCertificateBad
	}
	return recorded, nil
}

// RecordOutside records who has a certificate, so that it can be revoked by its holder's name.
func RecordOutside(ctx context.Context, r *Service, c Outside) error {
	const prune = `DELETE FROM outside_certificate WHERE org = $1 AND ends_at < $2`
	const insert = `INSERT INTO outside_certificate (org, serial, key_hash, authority, type, device, username, seen_at, ends_at)
		VALUES ($1, $2, $3, $4, NULLIF($5, ''), NULLIF($6, ''), NULLIF($7, ''), $8, $9)
		ON CONFLICT (org, serial, key_hash) DO UPDATE SET authority = excluded.authority,
			type = excluded.type, device = excluded.device, username = excluded.username, ends_at = excluded.ends_at`
	typ, device, user := c.holder()
	now := r.core.Now().UnixMicro()
	err := r.core.DB.Update(iam.ForOrg(ctx, c.Org), func(tx *store.Tx) error {
		if err := store.Exec(ctx, tx, prune, c.Org, now); err != nil {
			return err
		}
		const complete = `UPDATE registered_certificate SET serial = $3, key_hash = $4, ends_at = $5 WHERE org = $1 AND fingerprint = $2`
		if err := store.Exec(ctx, tx, complete, c.Org, c.Fingerprint, c.Serial, c.Key, c.Ends.UnixMicro()); err != nil {
			return err
		}
		return store.Exec(ctx, tx, insert, c.Org, c.Serial, c.Key, c.Authority, typ, device, user, now, c.Ends.UnixMicro())
	})
	return errs.While("record certificate", err)
}

// An OutsideRevocation is a revoked certificate that KeepMQ did not issue. Without a Serial, Key is its fingerprint.
type OutsideRevocation struct {
	Serial, Key, Reason string
	Revoked             time.Time
}

// ScanRow reads the value from a database row.
func (x *OutsideRevocation) ScanRow(row store.Scanner) error {
	return row.Scan(&x.Serial, &x.Key, &x.Reason, store.UnixTime(&x.Revoked))
}

// OutsideRevocations returns a page of an organisation's revocations, and the position of the next.
func (r *Service) OutsideRevocations(ctx context.Context, a iam.Actor, org auth.OrgID, p iam.Page) ([]OutsideRevocation, string, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.DeviceRead, rbac.WholeOrg)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	after, err := p.Position("revocations", 2)
	if err != nil {
		return nil, "", err
	}
	const q = `SELECT serial, key_hash, reason, revoked_at FROM outside_revocation
		WHERE org = $1 AND (serial, key_hash) > ($2, $3) ORDER BY serial, key_hash LIMIT $4`
	all, err := iam.List[OutsideRevocation](ctx, r.core, q, org, after[0], after[1], size+1)
	page, next := iam.Cut(all, size, func(x OutsideRevocation) string { return iam.Cursor("revocations", x.Serial, x.Key) })
	return page, next, err
}
