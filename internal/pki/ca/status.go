package ca

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/asn1"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca/ocsp"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// statusLife is for how long an OCSP response may be shown to others.
	statusLife = time.Hour

	// responderLife is short, because nobody asks whether a responder is revoked.
	responderLife = 24 * time.Hour

	profileResponder = "ocsp"

	maxKept   = 256 // bytes of a request whose answer is remembered: of one certificate
	maxAsking = 64  // requests that are answered at one time
)

// oidNoCheck says that nobody needs to ask for the status of a certificate
// (RFC 6960, section 4.2.2.2.1).
var oidNoCheck = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 5}

// A Status is an answer to a request for the status of certificates.
type Status struct {
	Response []byte    // DER
	Until    time.Time // after which it says nothing; zero: it is for this request only
}

// status is a Status with how many revocations there had been.
type status struct {
	Status
	changes uint64
}

// OCSP answers a request about certificates of an authority, which is named by
// its serial number. What the ledger does not know as issued by it is unknown. It
// always has an answer, be it that there is none.
func (c *CA) OCSP(ctx context.Context, issuer string, request []byte) (Status, error) {
	defer c.public.asking.Add(-1)
	if c.public.asking.Add(1) > maxAsking {
		return failure(ocsp.TryLater), nil
	}
	r, err := ocsp.ParseRequest(request)
	if err != nil {
		return failure(ocsp.Malformed), nil
	}
	key := issuer + string(request)
	seen := c.public.changes.Load()
	if have, ok := c.public.statuses.get(key); ok && have.changes == seen && c.clock().Before(have.Until.Add(-statusLife/2)) {
		return have.Status, nil
	}
	var s Status
	if c.from != nil {
		s, err = c.from.OCSP(ctx, issuer, request)
	} else {
		s, err = c.answer(ctx, issuer, r)
	}
	switch {
	case errs.CodeOf(err) == errs.NotFound:
		return failure(ocsp.Unauthorized), nil
	case err != nil:
		return failure(ocsp.Internal), fmt.Errorf("answer for the status of a certificate: %w", err)
	case !s.Until.IsZero() && len(request) <= maxKept:
		c.public.statuses.put(key, status{s, seen})
	}
	return s, nil
}

func failure(f ocsp.Failure) Status { return Status{Response: f.Response()} }

func (c *CA) answer(ctx context.Context, issuer string, r *ocsp.Request) (Status, error) {
	with, err := c.responder(ctx, issuer)
	if err != nil {
		return Status{}, err
	}
	now := c.clock()
	a := ocsp.Answer{Nonce: r.Nonce, Now: now, Until: earlier(now.Add(statusLife), with.cert.NotAfter)}
	for _, id := range r.IDs {
		if !id.IssuedBy(with.issuer) {
			return Status{}, errs.E(errs.NotFound, "the request is about another authority")
		}
	}
	err = c.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		a.Statuses = nil
		for _, id := range r.IDs {
			s, err := statusOf(ctx, tx, issuer, id)
			if err != nil {
				return err
			}
			a.Statuses = append(a.Statuses, s)
		}
		return nil
	})
	if err != nil {
		return Status{}, err
	}
	out := Status{}
	if out.Response, err = a.Sign(with.cert, with.key); err != nil {
		return Status{}, err
	}
	if r.Nonce == nil {
		out.Until = a.Until
	}
	return out, nil
}

func statusOf(ctx context.Context, tx *store.Tx, issuer string, id ocsp.CertID) (ocsp.Status, error) {
	s := ocsp.Status{ID: id, State: ocsp.Unknown}
	if !possible(id.Serial) {
		return s, nil
	}
	var revoked, reason sql.NullInt64
	const q = `SELECT revoked_at, reason FROM ca_certificate WHERE serial = $1 AND issuer = $2 AND state = 'issued'`
	err := tx.QueryRowContext(ctx, q, hexSerial(id.Serial), issuer).Scan(&revoked, &reason)
	switch {
	case errors.Is(err, sql.ErrNoRows):
	case err != nil:
		return s, fmt.Errorf("read certificate: %w", err)
	case revoked.Valid:
		s.State, s.RevokedAt, s.Reason = ocsp.Revoked, time.UnixMicro(revoked.Int64), int(reason.Int64)
	default:
		s.State = ocsp.Good
	}
	return s, nil
}

// A responder answers for an authority, with a key that signs nothing else. The
// key is made here, stays in memory and ends with the process.
type responder struct {
	issuer *x509.Certificate
	cert   *x509.Certificate
	key    *ecdsa.PrivateKey
}

// responder returns the one that answers for an authority now.
func (c *CA) responder(ctx context.Context, issuer string) (responder, error) {
	if r, ok := c.public.responders.get(issuer); ok && c.fresh(r.cert) {
		return r, nil
	}
	done, err := c.public.signing.take(ctx) // each costs two commits
	if err != nil {
		return responder{}, err
	}
	defer done()
	if r, ok := c.public.responders.get(issuer); ok && c.fresh(r.cert) {
		return r, nil
	}
	a, err := c.signer(ctx, issuer)
	if err != nil {
		return responder{}, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return responder{}, fmt.Errorf("make key: %w", err)
	}
	cert, err := c.certifyResponder(ctx, a, key.Public())
	if err != nil {
		return responder{}, fmt.Errorf("certify responder: %w", err)
	}
	r := responder{a.cert, cert, key}
	c.public.responders.put(issuer, r)
	return r, nil
}

// certifyResponder has a sign the certificate of its responder: recorded, signed
// and completed, in this order, as every certificate.
func (c *CA) certifyResponder(ctx context.Context, a authority, key crypto.PublicKey) (*x509.Certificate, error) {
	now := c.clock()
	tbs := &x509.Certificate{
		SerialNumber: newSerial(), Subject: pkix.Name{CommonName: "KeepMQ status " + hexSerial(a.cert.SerialNumber)[:8]},
		NotBefore: later(notBefore(now), a.cert.NotBefore), NotAfter: earlier(now.Add(responderLife), a.cert.NotAfter),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageOCSPSigning}, BasicConstraintsValid: true,
		ExtraExtensions: []pkix.Extension{{Id: oidNoCheck, Value: asn1.NullBytes}},
	}
	who := auth.Principal{Kind: auth.System, ID: profileResponder}
	var res reserved
	err := c.db.Update(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		res, err = c.reserve(ctx, tx, entry{profile: profileResponder, principal: who, tbs: tbs, issuer: a.cert, key: key})
		return err
	})
	if err != nil {
		return nil, err
	}
	cert, err := a.sign(res)
	if err != nil {
		return nil, err
	}
	return cert, c.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return c.complete(ctx, tx, res, audit.Event{Actor: self(), Action: "certificate.sign", Target: profileResponder})
	})
}
