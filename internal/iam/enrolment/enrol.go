package enrolment

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// How long an enrolment token may be good for.
const (
	DefaultEnrolment = time.Hour
	MinEnrolment     = time.Minute
	MaxEnrolment     = 7 * 24 * time.Hour
)

// CreateEnrolment returns a token with which one device gets its certificate
// once. ttl is between MinEnrolment and MaxEnrolment; 0 is DefaultEnrolment.
func (r *Service) CreateEnrolment(ctx context.Context, a iam.Actor, org auth.OrgID, typ, id string, ttl time.Duration) (secret.String, error) {
	return r.createEnrolment(ctx, a, org, records.DeviceName{Type: typ, ID: id}, ttl, false)
}

// Replace is CreateEnrolment for new hardware: it ends the device's other enrolment tokens, and revokes its
// certificates, whose number it returns. The token comes first, so that nothing is revoked if it is refused.
func (r *Service) Replace(ctx context.Context, a iam.Actor, org auth.OrgID, name records.DeviceName, ttl time.Duration) (secret.String, int64, error) {
	token, err := r.createEnrolment(ctx, a, org, name, ttl, true)
	if err != nil {
		return secret.String{}, 0, err
	}
	all := ca.Scope{Org: org, Type: name.Type, Device: name.ID}
	hit, err := r.certificates.Revoke(ctx, a, certificates.Revocation{Scope: all, Reason: "superseded"})
	if err != nil {
		return secret.String{}, 0, err
	}
	return token, hit.Certificates, nil
}

func (r *Service) createEnrolment(ctx context.Context, a iam.Actor, org auth.OrgID, name records.DeviceName, ttl time.Duration,
	endOthers bool) (secret.String, error) {
	if ttl == 0 {
		ttl = DefaultEnrolment
	}
	token := tokens.NewToken()
	uid := tokens.NewUID()
	err := devices.Issue(ctx, r.devices, a, org, name, "enrolment.create", uid, func(tx *store.Tx, _ records.Device, e *iam.Effect) error {
		if ttl < MinEnrolment || ttl > MaxEnrolment {
			return errs.E(errs.Invalid, "ttl must be between %v and %v, is %v", MinEnrolment, MaxEnrolment, ttl)
		}
		e.Affected = nil // nobody's grants change
		now := r.core.Now()
		e.Detail = map[string]any{"enrolment": uid, "expires": now.Add(ttl).Format(time.RFC3339)}
		// Tokens that ran out stay for a day, so that their owner learns why.
		const prune = `DELETE FROM enrolment WHERE expires_at < $1`
		if _, err := tx.ExecContext(ctx, prune, now.Add(-24*time.Hour).UnixMicro()); err != nil {
			return fmt.Errorf("delete old enrolments: %w", err)
		}
		if endOthers {
			if err := records.EndEnrolments(ctx, tx, org, name); err != nil {
				return err
			}
		}
		const q = `INSERT INTO enrolment (id, org, type, device, token_hash, created_at, expires_at, maker_kind, maker)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`
		err := store.Exec(ctx, tx, q, uid, org, name.Type, name.ID, tokens.FindHash(r.core.Ring, "enrolment", token),
			now.UnixMicro(), now.Add(ttl).UnixMicro(), int64(a.Principal.Kind), a.Principal.ID)
		return errs.While("insert enrolment", err)
	})
	if err != nil {
		return secret.String{}, err
	}
	return token, nil
}

// A voucher is what an enrolment token stands for: one device, or a batch of them.
type voucher struct {
	Org     auth.OrgID
	ID      string
	device  records.DeviceName // zero: it is for a batch
	Expires time.Time
	bound   []byte           // the key, hashed, that a token for one device was used with; nil: none yet
	batch   *Batch           // nil: it is for one device
	makers  []auth.Principal // who stands behind a batch
}

var errNoVoucher = errs.E(errs.Unauthenticated, "this enrolment token is not known; ask for a new one")

// A VoucherKey finds a voucher: by its token or, for who has presented that before,
// by its id.
type VoucherKey struct {
	hash []byte
	Org  auth.OrgID
	ID   string
}

// VoucherOf returns the key under which an enrolment token is stored.
func VoucherOf(r *Service, token secret.String) VoucherKey {
	return VoucherKey{hash: tokens.FindHash(r.core.Ring, "enrolment", token)}
}

// readVoucher returns the voucher that k finds.
func (r *Service) readVoucher(ctx context.Context, tx *store.Tx, k VoucherKey) (voucher, error) {
	var v voucher
	var expires int64
	where, args := ` WHERE token_hash = $1`, []any{k.hash}
	if k.hash == nil {
		where, args = ` WHERE org = $1 AND id = $2`, []any{k.Org, k.ID}
	}
	const q = `SELECT id, org, type, device, expires_at, key_hash FROM enrolment`
	err := tx.QueryRowContext(ctx, q+where, args...).Scan(&v.ID, &v.Org, &v.device.Type, &v.device.ID, &expires, &v.bound)
	if !errors.Is(err, sql.ErrNoRows) {
		v.Expires = store.FromMicros(expires)
		return v, errs.While("read enrolment", err)
	}
	b, err := iam.One[Batch](tx.QueryRowContext(ctx, `SELECT `+batchColumns+` FROM enrolment_batch`+where, args...), errNoVoucher)
	if err != nil {
		return v, err
	}
	v.Org, v.ID, v.Expires, v.batch = b.Org, b.ID, b.Expires, &b
	v.makers, err = r.backed(ctx, tx, b)
	return v, err
}

// holder returns the device that whoever has v may enrol: the one it is for, or
// name, which may be left out of the former.
func (v voucher) holder(name records.DeviceName, now time.Time) (records.DeviceName, error) {
	switch {
	case v.batch != nil:
		return name, v.batch.allows(name, now)
	case !now.Before(v.Expires):
		return name, errs.E(errs.Unauthenticated, "this enrolment token has expired; ask for a new one")
	case name != records.DeviceName{} && name != v.device:
		return name, errs.E(errs.Denied, "this enrolment token is for another device")
	}
	return v.device, nil
}

// FindVoucher returns the voucher that k finds and who may enrol with it, unless that
// is locked out, or from is.
func FindVoucher(ctx context.Context, r *Service, k VoucherKey, name records.DeviceName, from access.Lockable) (voucher, auth.Principal, error) {
	var v voucher
	var who auth.Principal
	err := r.core.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		if v, err = r.readVoucher(ctx, tx, k); err != nil {
			return err
		}
		if name, err = v.holder(name, r.core.Now()); err != nil {
			return err
		}
		t, err := records.ReadType(ctx, tx, v.Org, name.Type)
		who = auth.Principal{Org: v.Org, Kind: records.KindOf(t.Class), ID: name.Type + ":" + name.ID}
		if v.batch != nil && t.Created.After(v.batch.Created) {
			return errs.E(errs.Denied, "this enrolment token was for an earlier device type of this name; ask for a new one")
		}
		return err
	})
	if err != nil {
		return v, who, err
	}
	from.Principal, from.Makers = who, v.makers
	return v, who, iam.Outage.Wrap(r.access.Unlocked(ctx, from))
}

// Enrol exchanges an enrolment token and a certificate request for a
// certificate, leaf first. With the token of a batch the device says with name
// which it is, and is made by this. The first key that comes with the token, or
// for that name, is the only one it is good for; a device whose answer got lost
// may ask again with the same key as long as the token lives, until it uses another
// key, or a certificate that came from the token is revoked.
func (r *Service) Enrol(ctx context.Context, token secret.String, name records.DeviceName, csrDER []byte, address string) ([]*x509.Certificate, error) {
	csr, err := ca.ParseRequest(csrDER)
	if err != nil {
		return nil, err
	}
	return Redeem(ctx, r, VoucherOf(r, token), name, csr, address)
}

// Redeem exchanges an enrolment token for a certificate.
func Redeem(ctx context.Context, r *Service, k VoucherKey, name records.DeviceName, csr *x509.CertificateRequest, address string) ([]*x509.Certificate, error) {
	v, who, err := FindVoucher(ctx, r, k, name, access.LockedActor(iam.Actor{Address: address}, ""))
	if err == nil {
		err = checkExpected(csr, who)
	}
	var d records.Device
	if err == nil {
		d, err = r.bindVoucher(ctx, k, name, csr, address)
	}
	switch errs.CodeOf(err) {
	case errs.Unauthenticated, errs.Denied, errs.Conflict, errs.NotFound, errs.Exhausted:
		r.refusals.NoteRefusal(refusals.NotedRefusal{Org: v.Org, Class: refusals.RefusedEnrolment, Who: whose(who), Address: address})
		r.noteReason(who, err)
	}
	if err != nil {
		return nil, err
	}
	return certificates.Certify(ctx, r.certificates, iam.Actor{Principal: d.Principal(), Address: address}, csr, certificates.Descent{Line: v.ID, Generation: 1})
}

// noteReason keeps the reason of a refusal for the device's owner, if the token has told which device it is.
func (r *Service) noteReason(who auth.Principal, reason error) {
	if who.ID == "" {
		return
	}
	r.core.Refusals.Note(refusal.Refusal{
		Org: string(who.Org), Principal: who.String(), Action: "enrol", Reason: errs.Message(reason), Class: string(refusals.RefusedEnrolment),
	})
}

// checkExpected refuses a request that expects a certificate for another device than who, so that it does not spend the token.
// An edge agent whose folder belongs to a device names that with the URI urn:keepmq:expect:CLIENT-ID.
func checkExpected(csr *x509.CertificateRequest, who auth.Principal) error {
	class := "d"
	if who.Kind == auth.Gateway {
		class = "g"
	}
	clientID := class + ":" + string(who.Org) + ":" + who.ID
	for _, u := range csr.URIs {
		expected, ok := strings.CutPrefix(u.String(), "urn:keepmq:expect:")
		if ok && expected != url.PathEscape(clientID) {
			return errs.OtherDevice.E(errs.Denied, "this enrolment token is for another device, %s", clientID)
		}
	}
	return nil
}

// whose says for the record whom a refusal concerns.
func whose(p auth.Principal) string {
	if p.ID == "" {
		return ""
	}
	return p.String()
}

// bindVoucher gives the voucher that k finds, or the name that comes with that of a batch, to the
// key of csr, unless it is another's. After it, no other key ever gets a certificate
// for this.
func (r *Service) bindVoucher(ctx context.Context, k VoucherKey, name records.DeviceName, csr *x509.CertificateRequest, address string) (records.Device, error) {
	key := sha256.Sum256(csr.RawSubjectPublicKeyInfo)
	var d records.Device
	var f tokens.Fresh // for a device that is made: it has a token, which nobody knows
	err := r.core.Change(store.ForAll(ctx), iam.Actor{Address: address}, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Action: "enrolment.use"}
		v, err := r.readVoucher(ctx, tx, k) // it may have ended since
		if err == nil {
			name, err = v.holder(name, r.core.Now())
		}
		if err != nil {
			return e, err
		}
		if v.batch != nil {
			if f.Scram == nil {
				if f, err = r.tokens.NewFresh(auth.Principal{Org: v.Org, Kind: auth.Device, ID: name.Type + ":" + name.ID}); err != nil {
					return e, err
				}
			}
			d, err = r.claimName(ctx, tx, *v.batch, name, key[:], f, address, &e)
		} else {
			d, err = bindEnrolment(ctx, tx, v, key[:], &e)
		}
		e.By, e.Org, e.Target = d.Principal(), d.Org, d.Type+":"+d.ID
		if err != nil {
			return e, err
		}
		// A refusal undoes the binding, so the token stays good for a new key.
		return e, certificates.CheckKeyNotLeaked(ctx, tx, v.Org, certificates.KeyOf(csr.RawSubjectPublicKeyInfo))
	})
	return d, err
}

// bindEnrolment gives a token for one device to a key.
func bindEnrolment(ctx context.Context, tx *store.Tx, v voucher, key []byte, e *iam.Effect) (records.Device, error) {
	if records.IsEndedBinding(v.bound) {
		return records.Device{}, certificates.ErrTokenRevoked
	}
	if v.bound != nil && !bytes.Equal(v.bound, key) {
		return records.Device{}, errs.E(errs.Conflict, "this enrolment token was already used with another key; ask for a new one")
	}
	d, err := certificates.EnabledDevice(ctx, tx, auth.Principal{Org: v.Org, Kind: auth.Device, ID: v.device.Type + ":" + v.device.ID})
	if err != nil {
		return records.Device{}, err
	}
	e.Detail = map[string]any{"enrolment": v.ID, "again": v.bound != nil}
	if v.bound == nil {
		if err := certificates.ForgetRecoveries(ctx, tx, d); err != nil {
			return records.Device{}, err
		}
	}
	_, err = tx.ExecContext(ctx, `UPDATE enrolment SET key_hash = $2 WHERE id = $1`, v.ID, key)
	return d, errs.While("bind enrolment", err)
}

// claimName gives a name to the key that comes first for it, and makes the device.
func (r *Service) claimName(ctx context.Context, tx *store.Tx, b Batch, name records.DeviceName, key []byte, f tokens.Fresh, address string, e *iam.Effect) (records.Device, error) {
	const find = `SELECT c.key_hash, COALESCE(d.uid, '') = c.uid FROM enrolment_batch_device c
		LEFT JOIN device d ON d.org = c.org AND d.type = c.type AND d.id = c.device
		WHERE c.org = $1 AND c.batch = $2 AND c.type = $3 AND c.device = $4`
	var bound []byte
	var there bool
	err := tx.QueryRowContext(ctx, find, b.Org, b.ID, name.Type, name.ID).Scan(&bound, &there)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return r.makeClaimed(ctx, tx, b, name, key, f, address, e)
	case err != nil:
		return records.Device{}, fmt.Errorf("read name: %w", err)
	case !there:
		return records.Device{}, errs.E(errs.Denied, "device %q was deleted; it can enrol with a token of its own", name.ID)
	case records.IsEndedBinding(bound):
		return records.Device{}, certificates.ErrTokenRevoked
	case !bytes.Equal(bound, key):
		return records.Device{}, errs.E(errs.Conflict, "device %q has enrolled with another key; it can enrol again with a token of its own", name.ID)
	}
	e.Detail = map[string]any{"batch": b.ID, "again": true}
	return certificates.EnabledDevice(ctx, tx, auth.Principal{Org: b.Org, Kind: auth.Device, ID: name.Type + ":" + name.ID})
}

// makeClaimed makes a device that enrols with a batch.
func (r *Service) makeClaimed(ctx context.Context, tx *store.Tx, b Batch, name records.DeviceName, key []byte, f tokens.Fresh, address string, e *iam.Effect) (records.Device, error) {
	o, err := records.ReadOrg(ctx, tx, b.Org)
	if err != nil {
		return records.Device{}, err
	}
	if o.Disabled {
		return records.Device{}, errs.E(errs.Denied, "the organisation is disabled")
	}
	const take = `UPDATE enrolment_batch SET used = used + 1 WHERE org = $1 AND id = $2 AND used < most AND ended_at = 0`
	res, err := tx.ExecContext(ctx, take, b.Org, b.ID)
	if err := store.Found(res, err,
		errs.E(errs.Exhausted, "this enrolment token was for %d devices, which have enrolled; ask for a new one", b.Most)); err != nil {
		return records.Device{}, err
	}
	d, err := devices.Insert(ctx, r.devices, tx, records.Device{Org: b.Org, Type: name.Type, ID: name.ID, Maker: b.Maker}, f)
	if err != nil {
		return records.Device{}, err
	}
	e.Detail = map[string]any{"batch": b.ID, "again": false, "class": d.Class}
	e.Affected, err = devices.Affected(ctx, tx, d)
	if err != nil {
		return records.Device{}, err
	}
	const q = `INSERT INTO enrolment_batch_device (org, batch, type, device, uid, key_hash, used_at, address)
		SELECT org, $4, type, id, uid, $5, $6, $7 FROM device WHERE org = $1 AND type = $2 AND id = $3`
	_, err = tx.ExecContext(ctx, q, b.Org, d.Type, d.ID, b.ID, key, r.core.Now().UnixMicro(), iam.Clip(address))
	return d, errs.While("insert use of batch", err)
}
