package ca

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	crlLife  = 24 * time.Hour
	crlRenew = crlLife / 2

	// crlKeep is for how long a list has a certificate that has ended: at least
	// until one list was published after its end (RFC 5280, section 3.3).
	crlKeep = 2 * crlLife

	// crlRounds is how often a list is made again because another process has made
	// one meanwhile.
	crlRounds = 5
)

var (
	oidDelta    = asn1.ObjectIdentifier{2, 5, 29, 27}
	oidFreshest = asn1.ObjectIdentifier{2, 5, 29, 46}
)

// A CRL is what an authority says of all its certificates that are revoked
// (RFC 5280, section 5). Complete and delta have the same number and say the
// same: delta to those who have a complete list that has not ended.
type CRL struct {
	Complete, Delta []byte // DER
	From, Until     time.Time
}

// crls is a CRL with what says whether it is the newest there can be.
type crls struct {
	CRL
	renew   time.Time
	changes uint64 // how many revocations there had been
}

// CRL returns the revocation list of an authority, which is named by its serial
// number. It has every revocation that was over before the call. A new one is
// signed only if something has changed, or half the life of the last one is over.
func (c *CA) CRL(ctx context.Context, issuer string) (CRL, error) {
	if l, ok := c.public.lists.get(issuer); ok && c.current(l) {
		return l.CRL, nil
	}
	done, err := c.public.signing.take(ctx)
	if err != nil {
		return CRL{}, err
	}
	defer done()
	if l, ok := c.public.lists.get(issuer); ok && c.current(l) {
		return l.CRL, nil
	}
	for range crlRounds {
		l, err := c.makeCRL(ctx, issuer)
		if err == nil {
			c.public.lists.put(issuer, l)
			return l.CRL, nil
		}
		if errs.CodeOf(err) != errs.Conflict {
			return CRL{}, fmt.Errorf("make revocation list: %w", err)
		}
	}
	return CRL{}, errs.E(errs.Exhausted, "the revocation list changes too often; try again")
}

// signer returns an authority with its key, by its serial number.
func (c *CA) signer(ctx context.Context, serial string) (authority, error) {
	all := c.state.Load().issuing
	is := func(a authority) bool { return hexSerial(a.cert.SerialNumber) == serial }
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i], nil
	}
	err := c.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		all, err = c.authorities(ctx, tx, roleRoot)
		if err != nil {
			return err
		}
		former, err := c.authorities(ctx, tx, roleIssuing) // a revoked one still says what else is
		all = append(all, former...)
		return err
	})
	if err != nil {
		return authority{}, err
	}
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i], nil
	}
	return c.orgSigner(ctx, serial)
}

// Authority returns the certificate of an authority, by its serial number.
func (c *CA) Authority(ctx context.Context, serial string) (*x509.Certificate, error) {
	a, err := c.signer(ctx, serial)
	return a.cert, err
}

func (c *CA) current(l crls) bool {
	return l.changes == c.public.changes.Load() && c.clock().Before(l.renew)
}

// storedCRL is the last list of an authority, as the store has it.
type storedCRL struct {
	number          int64
	complete, delta []byte
	base            []byte
}

// makeCRL returns the stored list if it says what is to be said, or the next one.
func (c *CA) makeCRL(ctx context.Context, issuer string) (crls, error) {
	seen := c.public.changes.Load() // before reading: what comes later is asked for again
	if c.from != nil {
		l, err := c.from.CRL(ctx, issuer)
		return crls{l, l.From.Add(crlRenew), seen}, err
	}
	now := c.clock()
	var have storedCRL
	var entries []x509.RevocationListEntry
	a, err := c.signer(ctx, issuer)
	if err != nil {
		return crls{}, err
	}
	err = c.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		const q = `SELECT number, complete, delta, base FROM ca_crl WHERE issuer = $1`
		have = storedCRL{}
		err = tx.QueryRowContext(ctx, q, issuer).Scan(&have.number, &have.complete, &have.delta, &have.base)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return err
		}
		entries, err = revokedBy(ctx, tx, issuer, now.Add(-crlKeep))
		return err
	})
	if err != nil {
		return crls{}, err
	}
	if have.number > 0 {
		last, err := x509.ParseRevocationList(have.complete)
		if err != nil {
			return crls{}, fmt.Errorf("read the last list: %w", err)
		}
		if slices.EqualFunc(last.RevokedCertificateEntries, entries, sameEntry) && now.Before(last.ThisUpdate.Add(crlRenew)) {
			return listOf(have, last, seen), nil
		}
	}
	next, list, err := c.signCRL(a, have, entries, now)
	if err != nil {
		return crls{}, err
	}
	err = c.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		// The number decides between two that make a list at the same time.
		const q = `INSERT INTO ca_crl (issuer, number, complete, delta, base) VALUES ($1, $2, $3, $4, $5)
			ON CONFLICT (issuer) DO UPDATE SET number = excluded.number, complete = excluded.complete, delta = excluded.delta, base = excluded.base
			WHERE ca_crl.number = excluded.number - 1`
		return changeOne(ctx, tx, q, issuer, next.number, next.complete, next.delta, next.base)
	})
	if err != nil {
		return crls{}, err
	}
	// Commit point: nobody has seen this list before, and none with its number
	// comes after it.
	return listOf(next, list, seen), nil
}

func listOf(s storedCRL, list *x509.RevocationList, seen uint64) crls {
	return crls{CRL{s.complete, s.delta, list.ThisUpdate, list.NextUpdate}, list.ThisUpdate.Add(crlRenew), seen}
}

// signCRL signs the list after last. The delta is to be put upon any complete list
// from its base on. The base is replaced when it has ended; who has one from
// before the new base needs the next complete list.
func (c *CA) signCRL(a authority, last storedCRL, entries []x509.RevocationListEntry, now time.Time) (storedCRL, *x509.RevocationList, error) {
	next := storedCRL{number: last.number + 1, base: last.base}
	t := &x509.RevocationList{
		Number: big.NewInt(next.number), ThisUpdate: now.Add(-listSkew).Truncate(time.Second), NextUpdate: now.Add(crlLife).Truncate(time.Second),
		RevokedCertificateEntries: entries,
	}
	if at := c.addresses(a.cert); at != nil {
		ext, err := distributionPoint(oidFreshest, at.delta)
		if err != nil {
			return next, nil, err
		}
		t.ExtraExtensions = []pkix.Extension{ext}
	}
	var err error
	if next.complete, err = x509.CreateRevocationList(rand.Reader, t, a.cert, a.key); err != nil {
		return next, nil, fmt.Errorf("sign: %w", err)
	}
	list, err := x509.ParseRevocationList(next.complete)
	if err != nil {
		return next, nil, fmt.Errorf("read signed list: %w", err)
	}
	base := list
	if len(next.base) > 0 {
		if base, err = x509.ParseRevocationList(next.base); err != nil {
			return next, nil, fmt.Errorf("read the base: %w", err)
		}
	}
	if !now.Before(base.NextUpdate) || base == list {
		base, next.base = list, next.complete
	}
	number, err := asn1.Marshal(base.Number)
	if err != nil {
		return next, nil, err
	}
	t.ExtraExtensions = []pkix.Extension{{Id: oidDelta, Critical: true, Value: number}}
	t.RevokedCertificateEntries = since(base.RevokedCertificateEntries, entries)
	if next.delta, err = x509.CreateRevocationList(rand.Reader, t, a.cert, a.key); err != nil {
		return next, nil, fmt.Errorf("sign delta: %w", err)
	}
	return next, list, nil
}

// since returns the entries that are not in base. Both are in order of serial
// numbers. Nothing is ever taken back but by the end of a certificate.
func since(base, entries []x509.RevocationListEntry) []x509.RevocationListEntry {
	var fresh []x509.RevocationListEntry
	for _, e := range entries {
		for len(base) > 0 && base[0].SerialNumber.Cmp(e.SerialNumber) < 0 {
			base = base[1:]
		}
		if len(base) == 0 || !sameEntry(base[0], e) {
			fresh = append(fresh, e)
		}
	}
	return fresh
}

func sameEntry(a, b x509.RevocationListEntry) bool {
	return a.SerialNumber.Cmp(b.SerialNumber) == 0 && a.RevocationTime.Equal(b.RevocationTime) && a.ReasonCode == b.ReasonCode
}

// revokedBy returns what issuer has revoked and what ended after since, in order
// of serial numbers.
func revokedBy(ctx context.Context, tx *store.Tx, issuer string, since time.Time) ([]x509.RevocationListEntry, error) {
	const q = `SELECT serial, revoked_at, reason FROM ca_certificate
		WHERE issuer = $1 AND revoked_at IS NOT NULL AND state = 'issued' AND not_after > $2 ORDER BY serial`
	var all []x509.RevocationListEntry
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var serial string
		var at, reason int64
		if err := rows.Scan(&serial, &at, &reason); err != nil {
			return err
		}
		n, ok := new(big.Int).SetString(serial, 16)
		if !ok {
			return fmt.Errorf("serial number %q is not hexadecimal", serial)
		}
		all = append(all, x509.RevocationListEntry{SerialNumber: n, RevocationTime: store.FromMicros(at).Truncate(time.Second), ReasonCode: int(reason)})
		return nil
	}, q, issuer, since.UnixMicro())
	return all, errs.While("list revoked certificates", err)
}

// SkipListNumbers skips more numbers of revocation lists than can have been used in a time that the database has lost.
// Those who have such a list would otherwise take later ones for older.
func SkipListNumbers(ctx context.Context, tx *store.Tx, lost time.Duration) error {
	const atLeast = 1000
	return store.Exec(ctx, tx, `UPDATE ca_crl SET number = number + $1`, atLeast+max(lost.Milliseconds(), 0))
}
