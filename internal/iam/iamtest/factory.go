package iamtest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Factory is a manufacturer's certificate authority, outside the server.
type Factory struct {
	T      testing.TB
	W      *World
	Cert   *x509.Certificate
	Key    *ecdsa.PrivateKey
	Serial int64

	mu           sync.Mutex // guards the following fields during RespondOCSP
	OCSPRequests int
	Unknown      *big.Int

	Revoked []x509.RevocationListEntry
	number  int64
	Down    bool
}

// NewFactory returns a Factory with a new key, which uses the clock of w.
func NewFactory(t testing.TB, w *World) *Factory {
	t.Helper()
	f := &Factory{T: t, W: w, Serial: 1, Unknown: new(big.Int)}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(t, err)
	f.Key = key
	f.Cert = f.Sign(&x509.Certificate{
		Subject: pkix.Name{Organization: []string{"Factory"}, CommonName: tokens.Random(tokens.Letters, 8)},
		IsCA:    true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, NotAfter: w.Clock.Now().Add(365 * 24 * time.Hour),
	})
	return f
}

// Sign signs a certificate for a new key; the first one is the factory's own.
func (f *Factory) Sign(c *x509.Certificate) *x509.Certificate {
	f.T.Helper()
	f.Serial++
	if c.SerialNumber == nil {
		c.SerialNumber = big.NewInt(f.Serial)
	}
	c.NotBefore = f.W.Clock.Now().Add(-time.Hour)
	if c.NotAfter.IsZero() {
		c.NotAfter = f.W.Clock.Now().Add(30 * 24 * time.Hour)
	}
	key, by := f.Key, f.Cert
	if by == nil {
		by = c
	} else {
		var err error
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		require.OK(f.T, err)
	}
	der, err := x509.CreateCertificate(rand.Reader, c, by, key.Public(), f.Key)
	require.OK(f.T, err)
	out, err := x509.ParseCertificate(der)
	require.OK(f.T, err)
	return out
}

// FactoryList is the URL of a Factory's revocation list.
const FactoryList = "http://factory.example/list.crl"

// Device returns a certificate that names the revocation list.
func (f *Factory) Device(name string) *x509.Certificate {
	return f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, CRLDistributionPoints: []string{FactoryList}})
}

// Revoke revokes a certificate, in the list and at the responder.
func (f *Factory) Revoke(c *x509.Certificate) {
	f.Revoked = append(f.Revoked, x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: f.W.Clock.Now()})
}

// Fetch serves the revocation list without a network, as registry.Config.Fetch.
func (f *Factory) Fetch(_ context.Context, url string, _ int64) ([]byte, error) {
	if f.Down || url != FactoryList {
		return nil, errs.E(errs.Unavailable, "there is no answer")
	}
	f.number++
	now := f.W.Clock.Now()
	return x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(f.number), ThisUpdate: now, NextUpdate: now.Add(24 * time.Hour),
		RevokedCertificateEntries: f.Revoked}, f.Cert, f.Key)
}

// AddTo adds the factory's authority to an organisation, and proves possession of its key.
func (f *Factory) AddTo(org auth.OrgID, x authorities.ClientAuthority) authorities.ClientAuthority {
	f.T.Helper()
	x.Org, x.Certificate, x.Active = org, f.Cert, true
	x, err := f.W.Authorities.CreateAuthority(f.T.Context(), f.W.Admin, x)
	require.OK(f.T, err)
	x, err = f.W.Authorities.ProveAuthority(f.T.Context(), f.W.Admin, org, x.ID, f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}}))
	require.OK(f.T, err)
	return x
}

// Named returns a certificate with a common name, and no revocation list or responder.
func (f *Factory) Named(name string) *x509.Certificate {
	return f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}})
}

// factoryResponder is the URL of a Factory's OCSP responder.
const factoryResponder = "http://factory.example/ocsp"

// OCSPDevice returns a certificate that names the OCSP responder and no list.
func (f *Factory) OCSPDevice(name string) *x509.Certificate {
	return f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, OCSPServer: []string{factoryResponder}})
}

// RespondOCSP serves OCSP requests as registry.Config.Ask, with an implementation other than ours.
func (f *Factory) RespondOCSP(_ context.Context, url string, question []byte) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.OCSPRequests++
	if f.Down {
		return nil, errs.E(errs.Unavailable, "there is no answer")
	}
	r, err := ocsp.ParseRequest(question)
	if err != nil || url != factoryResponder {
		return nil, errs.E(errs.Invalid, "not a request")
	}
	now := f.W.Clock.Now()
	out := ocsp.Response{SerialNumber: r.SerialNumber, ThisUpdate: now, NextUpdate: now.Add(12 * time.Hour)}
	for _, x := range f.Revoked {
		if x.SerialNumber.Cmp(r.SerialNumber) == 0 {
			out.Status, out.RevokedAt = ocsp.Revoked, now
		}
	}
	if r.SerialNumber.Cmp(f.Unknown) == 0 {
		out.Status = ocsp.Unknown
	}
	return ocsp.CreateResponse(f.Cert, f.Cert, out, f.Key)
}
