package ocsp_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	other "golang.org/x/crypto/ocsp"

	"github.com/keepmq/keepmq/internal/pki/ca/ocsp"
)

// What we ask is understood by another implementation, and we read what it answers
// if it is signed by who may, about that certificate, and now.
func TestAsk(t *testing.T) {
	authority, now := newSigned(t, 1, nil), time.Now()
	with, device := newSigned(t, 3, &authority, x509.ExtKeyUsageOCSPSigning), newSigned(t, 4, &authority, x509.ExtKeyUsageClientAuth)
	stranger := newSigned(t, 1, nil)
	theirs := newSigned(t, 3, &stranger, x509.ExtKeyUsageOCSPSigning)
	serial := big.NewInt(77)
	ask, err := ocsp.Ask(authority.cert, serial, []byte("once"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := other.ParseRequest(ask)
	if err != nil || r.SerialNumber.Cmp(serial) != 0 || r.HashAlgorithm != crypto.SHA1 {
		t.Fatalf("another implementation reads %+v, %v", r, err)
	}
	answer := func(by signed, about other.Response) []byte {
		about.SerialNumber, about.Certificate = serial, by.cert
		if about.ThisUpdate.IsZero() {
			about.ThisUpdate = now.Add(-time.Minute)
		}
		if by.cert == authority.cert {
			about.Certificate = nil
		}
		der, err := other.CreateResponse(authority.cert, by.cert, about, by.key)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	hour := now.Add(time.Hour)
	for _, by := range []signed{authority, with} {
		for _, x := range []other.Response{{Status: other.Good, NextUpdate: hour}, {Status: other.Unknown, NextUpdate: hour}, {Status: other.Good},
			{Status: other.Revoked, NextUpdate: hour, RevokedAt: now.Add(-time.Hour), RevocationReason: other.KeyCompromise}} {
			w, err := ocsp.Read(answer(by, x), authority.cert, serial, nil, now)
			if err != nil || w.State != x.Status || w.Reason != x.RevocationReason || !w.Until.After(now) || w.Until.After(hour) ||
				!x.RevokedAt.IsZero() && !w.RevokedAt.Equal(x.RevokedAt.UTC().Truncate(time.Second)) {
				t.Errorf("%+v is read as %+v, %v", x, w, err)
			}
		}
	}
	good := answer(with, other.Response{NextUpdate: hour})
	for name, x := range map[string]struct {
		der    []byte
		of     *x509.Certificate
		serial int64
		at     time.Time
	}{
		"nothing": {nil, authority.cert, 77, now}, "cut": {good[:len(good)-1], authority.cert, 77, now}, "more": {append(bytes.Clone(good), 0), authority.cert, 77, now},
		"another certificate": {good, authority.cert, 78, now}, "another authority": {good, stranger.cert, 77, now},
		"over": {good, authority.cert, 77, hour}, "from the future": {good, authority.cert, 77, now.Add(-time.Hour)},
		"no end, and old":      {answer(with, other.Response{ThisUpdate: now.Add(-2 * time.Hour)}), authority.cert, 77, now},
		"signed by a device":   {answer(device, other.Response{NextUpdate: hour}), authority.cert, 77, now},
		"signed by a stranger": {answer(theirs, other.Response{NextUpdate: hour}), authority.cert, 77, now},
		"no answer":            {ocsp.TryLater.Response(), authority.cert, 77, now},
		"too long":             {make([]byte, ocsp.MaxAnswer+1), authority.cert, 77, now},
	} {
		if w, err := ocsp.Read(x.der, x.of, big.NewInt(x.serial), nil, x.at); err == nil {
			t.Errorf("%s: %+v", name, w)
		}
	}
}

// Our own answers repeat the nonce, and one to another request is none.
func TestAskOurselves(t *testing.T) {
	authority := newSigned(t, 1, nil)
	with := newSigned(t, 3, &authority, x509.ExtKeyUsageOCSPSigning)
	now, serial := time.Now(), big.NewInt(77)
	ask, err := ocsp.Ask(authority.cert, serial, []byte("once"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := ocsp.ParseRequest(ask)
	if err != nil {
		t.Fatal(err)
	}
	der, err := ocsp.Answer{Statuses: []ocsp.Status{{ID: r.IDs[0], State: ocsp.Good}}, Nonce: r.Nonce, Now: now, Until: now.Add(time.Hour)}.Sign(with.cert, with.key)
	if err != nil {
		t.Fatal(err)
	}
	if w, err := ocsp.Read(der, authority.cert, serial, []byte("once"), now); err != nil || w.State != ocsp.Good {
		t.Errorf("%+v, %v", w, err)
	}
	if _, err := ocsp.Read(der, authority.cert, serial, []byte("again"), now); err == nil {
		t.Error("an answer to another request is good")
	}
}

// signedBy signs any bytes as if they were what an answer says.
func signedBy(t testing.TB, by signed, data []byte) []byte {
	t.Helper()
	hash := sha256.Sum256(data)
	signature, err := by.key.Sign(rand.Reader, hash[:], crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}
	body, err := asn1.Marshal(struct {
		Data      asn1.RawValue
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}{asn1.RawValue{FullBytes: data}, pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}})
	if err != nil {
		t.Fatal(err)
	}
	type bytesOf struct {
		Type asn1.ObjectIdentifier
		Body []byte
	}
	der, err := asn1.Marshal(struct {
		Status asn1.Enumerated
		Bytes  bytesOf `asn1:"explicit,tag:0"`
	}{Bytes: bytesOf{asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 1}, body}})
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// Any bytes are no answer; and any that an authority signs are none, or one that
// another implementation reads in the same way.
func FuzzAnswer(f *testing.F) {
	authority := newSigned(f, 1, nil)
	now, serial := time.Now(), big.NewInt(77)
	for _, s := range []other.Response{{}, {NextUpdate: now.Add(time.Hour)}, {Status: other.Unknown}, {Status: other.Revoked, RevokedAt: now, RevocationReason: 1}} {
		s.SerialNumber, s.ThisUpdate = serial, now
		der, err := other.CreateResponse(authority.cert, authority.cert, s, authority.key)
		if err != nil {
			f.Fatal(err)
		}
		r, err := other.ParseResponse(der, authority.cert)
		if err != nil {
			f.Fatal(err)
		}
		if _, err := ocsp.Read(signedBy(f, authority, r.TBSResponseData), authority.cert, serial, nil, now); err != nil {
			f.Fatal(err)
		}
		f.Add(der)
		f.Add(r.TBSResponseData)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		if w, err := ocsp.Read(der, authority.cert, serial, nil, now); err == nil {
			if _, err := other.ParseResponse(der, authority.cert); err != nil {
				t.Errorf("%+v is signed by nobody", w)
			}
		}
		signed := signedBy(t, authority, der)
		w, err := ocsp.Read(signed, authority.cert, serial, nil, now)
		if err != nil {
			return
		}
		r, err := other.ParseResponseForCert(signed, &x509.Certificate{SerialNumber: serial}, authority.cert)
		if err != nil || r.Status != w.State || !r.ThisUpdate.Equal(w.From) {
			t.Errorf("we read %+v, another %+v, %v", w, r, err)
		}
	})
}
