package certificates

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// AnyKey as the Key of a Revocation revokes whichever certificate has its Serial, also one that a restore has forgotten.
const AnyKey = "any"

// exactKey returns the key by which v narrows its certificates, or "".
func (v Revocation) exactKey() string {
	if v.Key == AnyKey {
		return ""
	}
	return v.Key
}

// issuedToOtherKey reports whether KeepMQ has issued a certificate with the serial number of v, but not for its key.
// Any other CA can choose the same number.
func (r *Service) issuedToOtherKey(ctx context.Context, v Revocation) (bool, error) {
	if v.exactKey() == "" {
		return false, nil
	}
	key, err := hex.DecodeString(v.Key)
	if err != nil {
		return false, fmt.Errorf("decode key: %w", err)
	}
	const q = `SELECT EXISTS (SELECT 1 FROM device_certificate WHERE org = $1 AND serial = $2 AND key_hash <> $3)`
	return store.Value[bool](ctx, r.core.DB, q, v.Org, v.Serial, key)
}

// checkEffective refuses to revoke a single certificate if its client might still be able to connect with it.
func (r *Service) checkEffective(ctx context.Context, v Revocation, p revocationPlan) error {
	switch {
	case v.Fingerprint != "":
		return r.checkFingerprint(ctx, v)
	case v.Serial == "" || p.total().Devices > 0:
		return nil
	case v.Key != "":
		if p.outside.Certificates > 0 {
			warning.From(ctx).Add("no device or user of " + string(v.Org) + " is known to use this certificate, and the revocation holds only in this organisation")
		}
		return nil
	case p.total().Certificates > 0:
		return nil
	}
	return r.checkRevokedBefore(ctx, v)
}

// checkRevokedBefore accepts a serial number that hits nothing only if the certificate that it means is revoked already.
func (r *Service) checkRevokedBefore(ctx context.Context, v Revocation) error {
	const q = `SELECT EXISTS (SELECT 1 FROM outside_revocation WHERE org = $1 AND serial = $2 AND key_hash = '` + AnyKey + `')
			OR EXISTS (SELECT 1 FROM (` + ca.RevokedSerials + `) AS revoked WHERE serial = $2),
		EXISTS (SELECT 1 FROM outside_revocation WHERE org = $1 AND serial = $2),
		(SELECT COUNT(*) FROM client_authority WHERE org = $1)`
	var certain, revoked bool
	var authorities int64
	err := store.Row(ctx, r.core.DB, q, v.Org, v.Serial).Scan(&certain, &revoked, &authorities)
	if err != nil || certain {
		return err
	}
	switch {
	case v.Authority+v.Type+v.User != "": // the revoked one must be theirs
		from, args := v.outsideScope()
		found, err := store.Value[bool](ctx, r.core.DB, `SELECT EXISTS (SELECT 1`+from+`)`, args...)
		if err != nil || found {
			return err
		}
	case revoked && authorities > 1:
		return errs.E(errs.Conflict, "serial: one certificate with this number was revoked before, but each of the %d CAs of organisation %s "+
			"may have issued one, so nothing was revoked; also name the authority, or use --file", authorities, v.Org)
	case revoked:
		warning.From(ctx).Add("one certificate with this serial number was revoked before; if another CA has issued one too, revoke that by its file")
		return nil
	}
	return errs.E(errs.NotFound, "serial: no such certificate is in use in organisation %s, so nothing was revoked. Is that the right one? "+
		"If it was never used there, or a restore has forgotten it, run keepmq cert revoke with --file, or with --serial and --unknown", v.Org)
}

// checkFingerprint refuses a fingerprint that is not registered, if clients also use certificates that are not
// registered. The fingerprints of those certificates are not stored, and would not identify them: see Outside.
func (r *Service) checkFingerprint(ctx context.Context, v Revocation) error {
	const q = `SELECT EXISTS (SELECT 1 FROM registered_certificate WHERE org = $1 AND fingerprint = $2),
		EXISTS (SELECT 1 FROM device_certificate WHERE org = $1)
		OR EXISTS (SELECT 1 FROM outside_certificate c WHERE org = $1 AND NOT EXISTS (SELECT 1 FROM registered_certificate g
			WHERE g.org = c.org AND g.type = c.type AND g.device = c.device AND g.serial = c.serial))`
	var registered, hasOthers bool
	err := store.Row(ctx, r.core.DB, q, v.Org, v.Fingerprint).Scan(&registered, &hasOthers)
	if err != nil || registered {
		return err
	}
	if hasOthers {
		return errs.E(errs.NotFound, "fingerprint: it is not registered in organisation %s, so nothing was revoked. "+
			"Revoke a certificate of KeepMQ or of your own CA with --file, --serial or --device", v.Org)
	}
	warning.From(ctx).Add("this fingerprint is not registered in " + string(v.Org) + ", so the revocation only keeps it from being registered there")
	return nil
}

// revokeReadmitted revokes a forgotten certificate of ours that Readmit has accepted just before its revocation was stored.
func (r *Service) revokeReadmitted(ctx context.Context, a iam.Actor, v Revocation) error {
	issued, _, err := r.core.Issuer.Count(ctx, v.Scope)
	if err != nil || issued == 0 {
		return iam.Outage.Wrap(err)
	}
	_, err = r.Revoke(ctx, a, v)
	return err
}
