package ca

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// roleRequested is an issuing authority that waits for the signature of a root
// whose key is elsewhere. Its certificate is signed with its own key, and says all
// that the root's must say.
const roleRequested = "requested"

// PEM blocks of the files that go between the server and the machine with the root.
const (
	requestBlock = "KEEPMQ AUTHORITY REQUEST"
	certBlock    = "CERTIFICATE"
	keyBlock     = "PRIVATE KEY"
)

// ExportRoot returns the newest root with its key, PEM, for its owner to keep
// elsewhere. It is in the clear: whoever calls seals it at once. Here it stays
// until RemoveRootKey.
func (c *CA) ExportRoot(ctx context.Context, by audit.Event) ([]byte, error) {
	if c.from != nil {
		return nil, errAway
	}
	var text []byte
	err := c.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		serial, where, cert, err := c.rootKey(ctx, tx)
		if err != nil {
			return err
		}
		switch {
		case cert.MaxPathLen == 1:
			return errs.E(errs.Conflict, "this root signs the authorities of organisations itself; replace it first: keepmq ca rotate --root")
		case !keyring.Sealed(where):
			return errs.E(errs.Conflict, "the root's key is not in the database, so it cannot be exported")
		}
		key, err := openKey(c.ring, serial, where, cert.PublicKey)
		if err != nil {
			return err
		}
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return fmt.Errorf("encode key: %w", err)
		}
		defer clear(der)
		text = slices.Concat(pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: cert.Raw}), pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der}))
		by.Action, by.Target = "ca.export", serial
		return audit.Append(ctx, tx, by)
	})
	if err != nil {
		return nil, fmt.Errorf("export root: %w", err)
	}
	return text, nil
}

func (c *CA) rootKey(ctx context.Context, tx *store.Tx) (serial string, where []byte, cert *x509.Certificate, err error) {
	var der []byte
	const q = `SELECT serial, certificate, sealed_key FROM ca_authority WHERE role = 'root' ORDER BY not_before DESC, serial LIMIT 1`
	if err := tx.QueryRowContext(ctx, q).Scan(&serial, &der, &where); err != nil {
		return "", nil, nil, err
	}
	cert, err = x509.ParseCertificate(der)
	return serial, where, cert, err
}

// removal is what the key of a root signs to say that its owner has it.
func removal(root *x509.Certificate) []byte {
	h := sha256.Sum256([]byte("keepmq: the owner has the key of root " + hexSerial(root.SerialNumber)))
	return h[:]
}

// ProveRoot returns the proof that RemoveRootKey asks for, from what ExportRoot
// has returned.
func ProveRoot(exported []byte) ([]byte, error) {
	root, err := parseRoot(exported)
	if err != nil {
		return nil, err
	}
	return root.key.Sign(rand.Reader, removal(root.cert), crypto.SHA256)
}

// RemoveRootKey destroys the server's copy of the newest root's key. proof shows
// that there is another that works.
func (c *CA) RemoveRootKey(ctx context.Context, by audit.Event, proof []byte) error {
	if c.from != nil {
		return errAway
	}
	err := c.change(ctx, func(tx *store.Tx, s *state) error {
		serial, where, cert, err := c.rootKey(ctx, tx)
		if err != nil {
			return err
		}
		pub, ok := cert.PublicKey.(*ecdsa.PublicKey)
		switch {
		case s.rootAway:
			return errs.E(errs.Conflict, "the root's key has already been removed from this server")
		case !ok || !ecdsa.VerifyASN1(pub, removal(cert), proof):
			return errs.E(errs.Invalid, "the proof was not made with the key of root %s", serial)
		}
		if _, err := tx.ExecContext(ctx, `UPDATE ca_authority SET sealed_key = $2 WHERE serial = $1`, serial, []byte("with its owner")); err != nil {
			return err
		}
		tx.OnCommit(func() { c.destroyKey(context.WithoutCancel(ctx), serial, where) })
		s.rootAway = true
		by.Action, by.Target = "ca.remove-key", serial
		return audit.Append(ctx, tx, by)
	})
	if err != nil {
		return fmt.Errorf("remove key of root: %w", err)
	}
	return nil
}

// RequestIssuing makes the key of the next issuing authority, and returns what the
// owner of the root signs, PEM. It is on the ledger before it leaves the server.
func (c *CA) RequestIssuing(ctx context.Context, by audit.Event) ([]byte, error) {
	if c.from != nil {
		return nil, errAway
	}
	var request []byte
	err := c.change(ctx, func(tx *store.Tx, s *state) error {
		if !s.rootAway {
			return errs.E(errs.Conflict, "the root key is on this server; create the next issuing authority with: keepmq ca rotate")
		}
		if err := c.drop(ctx, tx, `role = $1`, roleRequested); err != nil { // only the latest counts
			return err
		}
		serial := newSerial()
		key, where, err := c.makeKey(ctx, tx, hexSerial(serial))
		if err != nil {
			return err
		}
		tbs := c.issuingTemplate(s.roots[0].cert)
		tbs.SerialNumber, tbs.NotBefore = serial, notBefore(c.clock())
		tbs.KeyUsage, tbs.BasicConstraintsValid, tbs.IsCA = x509.KeyUsageCertSign|x509.KeyUsageCRLSign, true, true
		tbs.Subject = authorityName(roleIssuing, serial)
		res, err := c.reserve(ctx, tx, entry{profile: roleIssuing, principal: auth.Principal{Kind: auth.System, ID: roleIssuing}, tbs: tbs, issuer: s.roots[0].cert, key: key.Public()})
		if err != nil {
			return err
		}
		cert, err := authority{tbs, key}.sign(res)
		if err != nil {
			return err
		}
		const q = `INSERT INTO ca_authority (serial, role, certificate, sealed_key, not_before) VALUES ($1, $2, $3, $4, $5)`
		if _, err := tx.ExecContext(ctx, q, hexSerial(serial), roleRequested, cert.Raw, where, c.clock().UnixMicro()); err != nil {
			return err
		}
		request = pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: cert.Raw})
		by.Action, by.Target = "ca.request", hexSerial(serial)
		return audit.Append(ctx, tx, by)
	})
	if err != nil {
		return nil, fmt.Errorf("request issuing authority: %w", err)
	}
	return request, nil
}

// SignIssuing signs a request with a root and its key, as ExportRoot has returned
// them. It needs no server: this is what happens on the machine of the owner.
func SignIssuing(exported, request []byte, now time.Time) ([]byte, error) {
	root, err := parseRoot(exported)
	if err != nil {
		return nil, err
	}
	block, rest := pem.Decode(request)
	if block == nil || block.Type != requestBlock || len(bytes.TrimSpace(rest)) > 0 {
		return nil, errs.E(errs.Invalid, "this is not a request of keepmq ca request")
	}
	want, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the request is damaged")
	}
	if err := want.CheckSignature(want.SignatureAlgorithm, want.RawTBSCertificate, want.Signature); err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "the request is not signed with its own key")
	}
	switch {
	case !want.IsCA || !want.BasicConstraintsValid || want.MaxPathLen != 1 || want.KeyUsage != x509.KeyUsageCertSign|x509.KeyUsageCRLSign:
		return nil, errs.E(errs.Invalid, "the request is not for an issuing authority")
	case want.NotAfter.After(root.cert.NotAfter) || want.NotAfter.Sub(want.NotBefore) > issuingLife+backdate+time.Hour:
		return nil, errs.E(errs.Invalid, "the requested validity is too long")
	case now.After(want.NotAfter) || now.After(root.cert.NotAfter):
		return nil, errs.E(errs.Invalid, "it has expired; check this machine's clock")
	}
	cert, err := root.sign(reserved{issuingFrom(want), want.PublicKey})
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: cert.Raw}), nil
}

// issuingFrom is what the root signs for a request: nothing but what an issuing
// authority has.
func issuingFrom(want *x509.Certificate) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: want.SerialNumber, RawSubject: want.RawSubject, SubjectKeyId: want.SubjectKeyId, NotBefore: want.NotBefore, NotAfter: want.NotAfter,
		KeyUsage: want.KeyUsage, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true, IsCA: true, MaxPathLen: 1,
	}
}

// parseRoot reads what ExportRoot has returned.
func parseRoot(text []byte) (authority, error) {
	bad := errs.E(errs.Invalid, "this is not a root with its key, as keepmq ca root export writes it")
	first, rest := pem.Decode(text)
	second, _ := pem.Decode(rest)
	if first == nil || second == nil || first.Type != certBlock || second.Type != keyBlock {
		return authority{}, bad
	}
	cert, err := x509.ParseCertificate(first.Bytes)
	if err != nil {
		return authority{}, bad
	}
	key, err := x509.ParsePKCS8PrivateKey(second.Bytes)
	ec, ok := key.(*ecdsa.PrivateKey)
	if err != nil || !ok || !ec.PublicKey.Equal(cert.PublicKey) {
		return authority{}, bad // the cause could quote the key
	}
	return authority{cert, ec}, nil
}

// InstallIssuing takes the certificate that a request has become into use.
func (c *CA) InstallIssuing(ctx context.Context, by audit.Event, text []byte) error {
	if c.from != nil {
		return errAway
	}
	block, _ := pem.Decode(textfile.PEM(text))
	if block == nil || block.Type != certBlock {
		return errs.E(errs.Invalid, "this is not a certificate in PEM, as keepmq ca sign writes it")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return errs.Wrap(errs.Invalid, err, "the certificate is damaged")
	}
	err = c.change(ctx, func(tx *store.Tx, s *state) error {
		waiting, err := c.authorities(ctx, tx, roleRequested)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(waiting, func(a authority) bool { return a.cert.SerialNumber.Cmp(cert.SerialNumber) == 0 })
		if i < 0 {
			return errs.E(errs.NotFound, "no request waits for this certificate; only the latest request counts")
		}
		if err := fulfils(cert, waiting[i].cert, s.roots[0].cert); err != nil {
			return errs.Wrap(errs.Invalid, err, "the certificate is not what was requested: "+err.Error())
		}
		const q = `UPDATE ca_authority SET role = $2, certificate = $3, not_before = $4 WHERE serial = $1`
		serial := hexSerial(cert.SerialNumber)
		if err := changeOne(ctx, tx, q, serial, roleIssuing, cert.Raw, c.clock().UnixMicro()); err != nil {
			return err
		}
		by.Action, by.Target = "ca.install", serial
		if err := c.complete(ctx, tx, reserved{tbs: cert}, by); err != nil {
			return err
		}
		s.issuing = slices.Insert(s.issuing, 0, authority{cert, waiting[i].key})
		return nil
	})
	if err != nil {
		return fmt.Errorf("install issuing authority: %w", err)
	}
	return nil
}

// fulfils checks that root has signed just what was requested.
func fulfils(cert, request, root *x509.Certificate) error {
	if err := cert.CheckSignatureFrom(root); err != nil {
		return errors.New("the newest root has not signed it")
	}
	same := issuingFrom(request)
	if !bytes.Equal(cert.RawSubjectPublicKeyInfo, request.RawSubjectPublicKeyInfo) || !bytes.Equal(cert.RawSubject, same.RawSubject) ||
		!bytes.Equal(cert.SubjectKeyId, same.SubjectKeyId) || !cert.NotBefore.Equal(same.NotBefore) || !cert.NotAfter.Equal(same.NotAfter) ||
		cert.KeyUsage != same.KeyUsage || !slices.Equal(cert.ExtKeyUsage, same.ExtKeyUsage) || !cert.IsCA || cert.MaxPathLen != 1 || len(cert.Extensions) != 5 {
		return errors.New("names, times, key or uses differ")
	}
	return nil
}
