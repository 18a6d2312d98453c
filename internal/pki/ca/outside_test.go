package ca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Any file is refused, or is a certificate; and whatever it names, the device is one
// of the organisation that is asked about, under the name that the certificate has.
func FuzzOutside(f *testing.F) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	now := time.Now()
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "d:t:d"}, NotBefore: now, NotAfter: now.Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, EmailAddresses: []string{"d:t:d"},
		CRLDistributionPoints: []string{"http://a.example/crl"}, OCSPServer: []string{"http://a.example/ocsp"}}, &x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}}, key.Public(), key)
	if err != nil {
		f.Fatal(err)
	}
	own, err := x509.ParseCertificate(der)
	if err != nil {
		f.Fatal(err)
	}
	list, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}, own, key)
	if err != nil {
		f.Fatal(err)
	}
	if _, err := ReadList(list, own, PointOf(own), now); err != nil {
		f.Fatal(err)
	}
	f.Add(der)
	f.Add(list)
	f.Add(own.RawSubject)
	f.Add([]byte("\x30\x1a\xa0\x18\xa0\x16\x86\x14http://a.example/crl"))
	f.Add(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	f.Fuzz(func(t *testing.T, file []byte) {
		if l, err := ReadList(file, own, PointOf(own), now); err == nil && l.CheckSignatureFrom(own) != nil {
			t.Error("a list that nobody signed is good")
		}
		_ = PointOf(own).checkIssuingPoint(file)
		if list, _ := RevokedIn(file, own); len(list.Serials) > 0 {
			t.Error("a list that nobody signed revokes certificates")
		}
		if name := subjectName(file); strings.ContainsFunc(name, func(c rune) bool { return c < ' ' || c > '~' }) {
			t.Errorf("the subject %q is not escaped", name)
		}
		c, err := ParseOutside(file)
		if err != nil {
			return
		}
		for _, url := range []string{ListOf(c), ResponderOf(c)} {
			if url != "" && !strings.HasPrefix(strings.ToLower(url), "http") {
				t.Errorf("a list or responder at %q", url)
			}
		}
		_, _ = PointOf(c), CheckOutside(c, now)
		p, err := OutsidePrincipal(c, "abc123")
		if err != nil {
			return
		}
		letter := map[auth.Kind]string{auth.Device: "d:", auth.Gateway: "g:"}[p.Kind]
		if name := letter + p.ID; p.Org != "abc123" || letter == "" || c.Subject.CommonName != name && !strings.Contains(strings.Join(c.EmailAddresses, "\n"), name) {
			t.Errorf("%v is not what the certificate says", p)
		}
	})
}
