package certificates

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/locks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Descent is where a certificate stands among those of its device: enrolling begins
// a line, and each renewal is its next generation. A device that makes a new key
// for each has one key in a generation. Two that were both presented are of two
// parties, one of which has a copy of what the other had.
type Descent struct {
	Line       string // the id of the enrolment
	Generation int64
	late       bool   // the certificate before it had ended
	parent     string // the serial number of that certificate; "": this is no renewal
}

// MaxUnused is how many certificates of one generation are kept that were never
// presented: the device may have got any of them, and most likely the last.
const MaxUnused = 8

// MayBeHeld is the SQL condition for ca.CA.CountAsHeld: the device of the certificate d.serial has not used a later one,
// so the answer with that may have been lost.
const MayBeHeld = `EXISTS (SELECT 1 FROM device_certificate h WHERE h.serial = d.serial AND NOT EXISTS (SELECT 1 FROM device_certificate u
	WHERE u.org = h.org AND u.type = h.type AND u.device = h.device AND u.issued_at > h.issued_at AND u.used_at <> 0))`

// KeyOf names a public key: the SHA-256 of it (SubjectPublicKeyInfo), in hexadecimal.
func KeyOf(spki []byte) string {
	h := sha256.Sum256(spki)
	return hex.EncodeToString(h[:])
}

// insertCertificate notes a certificate that was issued to p.
func insertCertificate(ctx context.Context, tx *store.Tx, p auth.Principal, c *x509.Certificate, at Descent, now time.Time) error {
	typ, id := p.TypeAndID()
	serial := SerialOf(c)
	key := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	if at.parent != "" { // it may have been revoked while the authority worked
		if _, _, err := readDescent(ctx, tx, p, at.parent); err != nil {
			return err
		}
	}
	if at.late {
		if err := countRecovery(ctx, tx, p, at, key[:], now); err != nil {
			return err
		}
	}
	// What has ended stays as long as it may still be renewed, and while it shows
	// whether there are two parties.
	const prune = `DELETE FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3 AND not_after < $4
		AND (line <> $5 OR generation < $6 OR not_after < $7)`
	if _, err := tx.ExecContext(ctx, prune, p.Org, typ, id, now.UnixMicro(), at.Line,
		at.Generation-1, now.AddDate(0, 0, -MaxRecoveryDays).UnixMicro()); err != nil {
		return fmt.Errorf("delete ended certificates: %w", err)
	}
	// Who asks again and again, because no answer comes or none can be kept, must not
	// fill up what a device may have.
	const unused = `DELETE FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3 AND line = $4 AND generation = $5 AND used_at = 0
		AND issued_at < (SELECT issued_at FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3 AND line = $4 AND generation = $5
			AND used_at = 0 ORDER BY issued_at DESC LIMIT 1 OFFSET $6)`
	if _, err := tx.ExecContext(ctx, unused, p.Org, typ, id, at.Line, at.Generation, MaxUnused-2); err != nil {
		return fmt.Errorf("delete unused certificates: %w", err)
	}
	const q = `INSERT INTO device_certificate (serial, org, type, device, issued_at, not_after, line, generation, key_hash, late_at, authority)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`
	late := c.NotAfter.Add(-c.NotAfter.Sub(now) / 6)
	_, err := tx.ExecContext(ctx, q, serial, p.Org, typ, id, now.UnixMicro(), c.NotAfter.UnixMicro(), at.Line, at.Generation, key[:], late.UnixMicro(),
		hex.EncodeToString(c.AuthorityKeyId))
	return errs.While("insert certificate", err)
}

// readDescent returns where a certificate of p stands, and whether it was presented.
func readDescent(ctx context.Context, tx *store.Tx, p auth.Principal, serial string) (at Descent, used bool, err error) {
	typ, id := p.TypeAndID()
	const q = `SELECT line, generation, used_at <> 0 FROM device_certificate WHERE serial = $1 AND org = $2 AND type = $3 AND device = $4`
	err = tx.QueryRowContext(ctx, q, serial, p.Org, typ, id).Scan(&at.Line, &at.Generation, &used)
	if errors.Is(err, sql.ErrNoRows) {
		return at, false, refusals.ErrCertificateBad
	}
	return at, used, errs.While("read certificate", err)
}

// A kin is a certificate of a line.
type kin struct {
	serial     string
	generation int64
	key        string
	used       bool // it was presented
}

func readLine(ctx context.Context, tx *store.Tx, p auth.Principal, line string) ([]kin, error) {
	typ, id := p.TypeAndID()
	const q = `SELECT serial, generation, key_hash, used_at <> 0 FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3 AND line = $4`
	all, err := store.List(ctx, tx, func(k *kin, row store.Scanner) error {
		var key []byte
		err := row.Scan(&k.serial, &k.generation, &key, &k.used)
		k.key = hex.EncodeToString(key)
		return err
	}, q, p.Org, typ, id, line)
	return all, errs.While("list certificates", err)
}

// next returns the descent of the certificate that follows the one of that serial
// number, which p has presented with the key own, and is to be for the key wanted.
// It refuses if somebody with neither key was there before. Who asks again with the
// same key has lost the answer, and is nobody else.
func (r *Service) next(ctx context.Context, p auth.Principal, serial, own, wanted string) (Descent, error) {
	var at Descent
	var line []kin
	err := r.core.DB.View(iam.ForOrg(ctx, p.Org), func(tx *store.Tx) (err error) {
		if at, _, err = readDescent(ctx, tx, p, serial); err != nil {
			return err
		}
		at.Generation++
		at.parent = serial
		line, err = readLine(ctx, tx, p, at.Line)
		return err
	})
	if err != nil {
		return Descent{}, err
	}
	return at, r.alone(ctx, p, at, line, own, wanted)
}

// NotePresented notes that p has presented a certificate with the key own, and refuses if
// another key of its generation was presented before. It writes once for each
// certificate. The first use of an enrolment ends the earlier ones.
func NotePresented(ctx context.Context, r *Service, p auth.Principal, serial, own string) error {
	var at Descent
	var used bool
	var line []kin
	ctx = iam.ForOrg(ctx, p.Org)
	err := r.core.DB.View(ctx, func(tx *store.Tx) (err error) {
		at, used, err = readDescent(ctx, tx, p, serial)
		return err
	})
	if err != nil || used {
		return err
	}
	if err := r.endEarlierEnrolments(ctx, p, serial, at); err != nil { // before the use is noted, so that a failure is retried
		return err
	}
	err = r.core.DB.Update(ctx, func(tx *store.Tx) (err error) {
		const q = `UPDATE device_certificate SET used_at = $3 WHERE org = $1 AND serial = $2 AND used_at = 0`
		if _, err := tx.ExecContext(ctx, q, p.Org, serial, r.core.Now().UnixMicro()); err != nil {
			return fmt.Errorf("note use of certificate: %w", err)
		}
		key, err := hex.DecodeString(own)
		if err != nil {
			return fmt.Errorf("read key of certificate: %w", err)
		}
		if err := records.EndReplacedBindings(ctx, tx, p, at.Line, key); err != nil {
			return err
		}
		line, err = readLine(ctx, tx, p, at.Line)
		return err
	})
	if err != nil {
		return err
	}
	return r.alone(ctx, p, at, line, own, own)
}

// endEarlierEnrolments revokes the certificates of the hardware that p's certificate with that serial number replaces.
// Only the first certificate of an enrolment does that, and only to enrolments that had a certificate before it. So the old
// hardware works until the new one is switched on, and its renewals meanwhile do not end the new one.
func (r *Service) endEarlierEnrolments(ctx context.Context, p auth.Principal, serial string, at Descent) error {
	if at.Generation != 1 {
		return nil
	}
	typ, id := p.TypeAndID()
	const q = `SELECT serial FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3 AND line <> $4 AND line IN (
		SELECT line FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3
			AND issued_at <= (SELECT issued_at FROM device_certificate WHERE serial = $5)) ORDER BY serial`
	earlier, err := store.Column[string](ctx, r.core.DB, q, p.Org, typ, id, at.Line, serial)
	if err != nil || len(earlier) == 0 {
		return errs.While("list earlier certificates", err)
	}
	return r.core.LogAhead(ctx, iam.Effect{Renew: []auth.Principal{p}}, func() error {
		for _, old := range earlier { // the authority comes before our own rows, as in Revoke
			if err := devices.Revoke(ctx, r.devices, old, devices.ReasonSuperseded); err != nil {
				return err
			}
		}
		return r.forgetReplaced(ctx, p, serial, earlier)
	})
}

// forgetReplaced deletes the revoked certificates of p that its certificate with that serial number replaces.
func (r *Service) forgetReplaced(ctx context.Context, p auth.Principal, serial string, earlier []string) error {
	name := records.SplitName(p.ID)
	return r.core.Change(ctx, iam.Actor{Principal: p}, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: p.Org, Action: "certificate.revoke", Target: p.ID, Affected: []auth.Principal{p},
			Detail: map[string]any{"certificates": len(earlier), "reason": "superseded", "replaced_by": serial}}
		for _, old := range earlier {
			scope := ca.Scope{Org: p.Org, Type: name.Type, Device: name.ID, Serial: old}
			if err := records.EndBindings(ctx, tx, scope); err != nil {
				return e, err
			}
			if err := deleteIssued(ctx, tx, scope); err != nil {
				return e, err
			}
		}
		widened, err := records.PruneLimitedCredentials(ctx, tx, p.Org, name, r.core.Now())
		e.Affected = append(e.Affected, widened...)
		return e, err
	})
}

var errCloned = errs.E(errs.Denied, "locked: two keys were used in one generation of this device's certificates, so that one is a copy; its owner decides which may stay")

// alone refuses if a key that is neither own nor wanted was used in the generation at
// of line. Then it locks out both parties: own, and whoever came as far. Their owner
// lets in again who is the device, by deleting its lock; whose stays is out of the
// question from then on.
func (r *Service) alone(ctx context.Context, p auth.Principal, at Descent, line []kin, own, wanted string) error {
	locks, err := r.access.LocksOf(ctx, p.Org)
	if err != nil {
		return err
	}
	open := func(k kin) bool {
		return k.key != "" && k.key != own && locks.Find(access.Lockable{Key: k.key, Anywhere: true}, r.core.Clock()) == nil
	}
	if !slices.ContainsFunc(line, func(k kin) bool { return k.generation == at.Generation && k.used && k.key != wanted && open(k) }) {
		return nil
	}
	keys := []string{own}
	var superseded []string
	for _, k := range line {
		switch {
		case k.generation >= at.Generation && open(k) && !slices.Contains(keys, k.key):
			keys = append(keys, k.key)
		case k.generation < at.Generation && k.key != own:
			// Either party may have it.
			superseded = append(superseded, k.serial)
		}
	}
	err = r.core.LogAhead(ctx, iam.Effect{Renew: []auth.Principal{p}}, func() error {
		for _, serial := range superseded {
			if err := devices.Revoke(ctx, r.devices, serial, devices.ReasonSuperseded); err != nil {
				return err
			}
		}
		return r.lockKeys(ctx, p, at.Generation, keys)
	})
	if err != nil {
		return err
	}
	r.refusals.NoteRefusal(refusals.NotedRefusal{Org: p.Org, Class: refusals.RefusedClone, Who: p.String()})
	return errCloned
}

// noteSuperseded tells the owner if a certificate that is refused as unknown points to a copy.
//
// Only a device's last generations are stored. If a copy renews several times while the device is
// switched off, the device returns with a certificate that is not revoked, but no longer stored.
// Nobody is locked, because a box that was replaced without a revocation looks the same.
func (r *Service) noteSuperseded(ctx context.Context, p auth.Principal, serial string) {
	if Unrevoked(ctx, r, serial) != nil {
		return
	}
	typ, id := p.TypeAndID()
	const q = `SELECT EXISTS (SELECT 1 FROM device_certificate WHERE org = $1 AND type = $2 AND device = $3 AND used_at <> 0)`
	var hasSuccessor bool
	err := store.Row(iam.ForOrg(ctx, p.Org), r.core.DB, q, p.Org, typ, id).Scan(&hasSuccessor)
	if err == nil && hasSuccessor { // after an error, the device's next attempt is noted
		r.refusals.NoteRefusal(refusals.NotedRefusal{Org: p.Org, Class: refusals.RefusedSuperseded, Who: p.String()})
	}
}

// noteOtherEnrolment tells the owner if a certificate comes for renewal although a key of another enrolment has come into use
// since it was first presented. Releases before 0.20 left the earlier enrolment valid, so both computers may be at work.
// Nobody is refused, because only the owner knows which of them is the device.
func (r *Service) noteOtherEnrolment(ctx context.Context, p auth.Principal, serial string) error {
	const q = `SELECT EXISTS (SELECT 1 FROM device_certificate c
		JOIN device_certificate other ON other.org = c.org AND other.type = c.type AND other.device = c.device
		WHERE c.org = $1 AND c.serial = $2 AND other.line <> c.line AND other.key_hash <> c.key_hash AND other.used_at > c.used_at)`
	found, err := store.Value[bool](iam.ForOrg(ctx, p.Org), r.core.DB, q, p.Org, serial)
	if err != nil {
		return fmt.Errorf("look for other enrolments: %w", err)
	}
	if found {
		r.refusals.Alert(refusals.NotedRefusal{Org: p.Org, Class: refusals.RefusedSuperseded, Who: p.String()})
	}
	return nil
}

// lockKeys locks out every key of p in keys.
func (r *Service) lockKeys(ctx context.Context, p auth.Principal, generation int64, keys []string) error {
	actor := iam.Actor{Principal: auth.Principal{Org: p.Org, Kind: auth.System, ID: "certificates"}}
	return r.core.Change(iam.ForOrg(ctx, p.Org), actor, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: p.Org, Action: "certificate.cloned", Target: p.ID, Locks: true, Renew: []auth.Principal{p},
			Detail: map[string]any{"generation": generation, "keys": keys}}
		for _, k := range keys {
			l := records.Lock{Org: p.Org, Kind: records.LockKey, Target: k, Maker: actor.Principal.String(), Created: r.core.Now(),
				Reason: fmt.Sprintf("one of two keys of %s in generation %d; delete this lock if it is the device's own", p.ID, generation)}
			if err := locks.Insert(ctx, tx, &l); err != nil {
				return e, err
			}
		}
		typ, id := p.TypeAndID()
		return e, records.EndBindings(ctx, tx, ca.Scope{Org: p.Org, Type: typ, Device: id}) // the copy has the token too
	})
}
