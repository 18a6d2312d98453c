package ocsp_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	other "golang.org/x/crypto/ocsp"

	"github.com/keepmq/keepmq/internal/pki/ca/ocsp"
)

// signed is an authority, or what it has signed.
type signed struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newSigned(t testing.TB, serial int64, by *signed, usage ...x509.ExtKeyUsage) signed {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tbs := &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "name of " + big.NewInt(serial).String()},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: usage, BasicConstraintsValid: true, IsCA: by == nil}
	s := signed{tbs, key}
	if by == nil {
		by = &s
	}
	der, err := x509.CreateCertificate(rand.Reader, tbs, by.cert, key.Public(), by.key)
	if err != nil {
		t.Fatal(err)
	}
	if s.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	return s
}

// What golang.org/x/crypto asks is understood, and it understands the answer.
func TestOtherImplementation(t *testing.T) {
	authority := newSigned(t, 1, nil)
	leaf := newSigned(t, 77, &authority)
	with := newSigned(t, 3, &authority, x509.ExtKeyUsageOCSPSigning)
	stranger := newSigned(t, 1, nil)
	now := time.Now()
	for _, hash := range []crypto.Hash{crypto.SHA1, crypto.SHA256, crypto.SHA384, crypto.SHA512} {
		ask, err := other.CreateRequest(leaf.cert, authority.cert, &other.RequestOptions{Hash: hash})
		if err != nil {
			t.Fatal(err)
		}
		r, err := ocsp.ParseRequest(ask)
		if err != nil || len(r.IDs) != 1 || r.IDs[0].Serial.Int64() != 77 || r.Nonce != nil {
			t.Fatalf("%v: %+v, %v", hash, r, err)
		}
		if !r.IDs[0].IssuedBy(authority.cert) || r.IDs[0].IssuedBy(stranger.cert) || r.IDs[0].IssuedBy(leaf.cert) {
			t.Errorf("%v: the issuer is not recognised", hash)
		}
		for _, s := range []ocsp.Status{
			{State: ocsp.Good}, {State: ocsp.Unknown},
			{State: ocsp.Revoked, RevokedAt: now.Add(-time.Minute), Reason: 1}, {State: ocsp.Revoked, RevokedAt: now.Add(-time.Minute)},
		} {
			s.ID = r.IDs[0]
			der, err := ocsp.Answer{Statuses: []ocsp.Status{s}, Now: now, Until: now.Add(time.Hour)}.Sign(with.cert, with.key)
			if err != nil {
				t.Fatal(err)
			}
			got, err := other.ParseResponseForCert(der, leaf.cert, authority.cert)
			if err != nil {
				t.Fatalf("%v: %v", s, err)
			}
			if got.Status != s.State || got.RevocationReason != s.Reason || !got.NextUpdate.Equal(now.Add(time.Hour).UTC().Truncate(time.Second)) ||
				s.State == ocsp.Revoked && !got.RevokedAt.Equal(s.RevokedAt.UTC().Truncate(time.Second)) {
				t.Errorf("got %+v, want %+v", got, s)
			}
			der[len(der)/3] ^= 1
			if _, err := other.ParseResponseForCert(der, leaf.cert, authority.cert); err == nil {
				t.Error("a changed answer is good")
			}
		}
	}
	for f, want := range map[ocsp.Failure]other.ResponseStatus{ocsp.Malformed: other.Malformed, ocsp.Internal: other.InternalError,
		ocsp.TryLater: other.TryLater, ocsp.Unauthorized: other.Unauthorized} {
		if _, err := other.ParseResponse(f.Response(), nil); err != (other.ResponseError{Status: want}) {
			t.Errorf("%d: %v", f, err)
		}
	}
}

// request writes a request by hand, with extensions.
func request(t testing.TB, from []byte, more ...pkix.Extension) []byte {
	t.Helper()
	var in struct {
		Asked struct {
			List []asn1.RawValue
		}
	}
	if _, err := asn1.Unmarshal(from, &in); err != nil {
		t.Fatal(err)
	}
	type asked struct {
		List       []asn1.RawValue
		Extensions []pkix.Extension `asn1:"explicit,optional,omitempty,tag:2"`
	}
	der, err := asn1.Marshal(struct{ Asked asked }{asked{in.Asked.List, more}})
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func nonce(t testing.TB, n int) pkix.Extension {
	t.Helper()
	value, err := asn1.Marshal(bytes.Repeat([]byte{7}, n))
	if err != nil {
		t.Fatal(err)
	}
	return pkix.Extension{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 2}, Value: value}
}

func TestNonceAndRefusals(t *testing.T) {
	authority := newSigned(t, 1, nil)
	ask, err := other.CreateRequest(newSigned(t, 2, &authority).cert, authority.cert, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{1, 16, 32, 128} {
		r, err := ocsp.ParseRequest(request(t, ask, nonce(t, n)))
		if err != nil || len(r.Nonce) != n {
			t.Errorf("a nonce of %d bytes: %v, %v", n, r, err)
		}
	}
	foreign := pkix.Extension{Id: asn1.ObjectIdentifier{1, 2, 3}, Value: []byte{5, 0}}
	if _, err := ocsp.ParseRequest(request(t, ask, foreign)); err != nil {
		t.Errorf("an extension that need not be known: %v", err)
	}
	foreign.Critical = true
	for name, der := range map[string][]byte{
		"nothing": nil, "cut": ask[:len(ask)-1], "more": append(bytes.Clone(ask), 0), "no certificate": {0x30, 4, 0x30, 2, 0x30, 0},
		"no nonce": request(t, ask, nonce(t, 0)), "long nonce": request(t, ask, nonce(t, 129)), "two nonces": request(t, ask, nonce(t, 8), nonce(t, 8)),
		"critical": request(t, ask, foreign), "long": make([]byte, ocsp.MaxRequest+1),
	} {
		if r, err := ocsp.ParseRequest(der); err == nil {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// Any bytes are refused, or are a request that is answered and read by others.
func FuzzRequest(f *testing.F) {
	authority := newSigned(f, 1, nil)
	ask, err := other.CreateRequest(newSigned(f, 2, &authority).cert, authority.cert, nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(ask)
	f.Add(request(f, ask, nonce(f, 16)))
	f.Fuzz(func(t *testing.T, der []byte) {
		r, err := ocsp.ParseRequest(der)
		if err != nil {
			return
		}
		known := true
		a := ocsp.Answer{Nonce: r.Nonce, Now: time.Now(), Until: time.Now().Add(time.Hour)}
		for _, id := range r.IDs {
			known = known && id.IssuedBy(authority.cert)
			a.Statuses = append(a.Statuses, ocsp.Status{ID: id, State: ocsp.Unknown})
		}
		out, err := a.Sign(authority.cert, authority.key)
		if err != nil {
			t.Fatal(err)
		}
		if len(r.IDs) > 1 || !known {
			return // the other implementation reads one certificate, and the usual hashes
		}
		got, err := other.ParseResponse(out, authority.cert)
		if err != nil || got.SerialNumber.Cmp(r.IDs[0].Serial) != 0 {
			t.Errorf("answered with %+v, %v", got, err)
		}
	})
}
