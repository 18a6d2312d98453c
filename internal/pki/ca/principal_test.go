package ca_test

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

func uri(t testing.TB, s string) *url.URL {
	t.Helper()
	u, err := url.Parse(s)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// selfSigned returns a certificate like those that devices had before there were
// authorities of organisations, after change. Whether the signature is ours is not
// PrincipalOf's business, but VerifyClient's.
func selfSigned(t testing.TB, change func(*x509.Certificate)) *x509.Certificate {
	t.Helper()
	tbs := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour),
		Subject:        pkix.Name{CommonName: "d:sensor:s-1"},
		EmailAddresses: []string{"d:sensor:s-1"},
		URIs:           []*url.URL{uri(t, "urn:keepmq:org:abc123")},
		KeyUsage:       x509.KeyUsageDigitalSignature,
		ExtKeyUsage:    []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, BasicConstraintsValid: true,
	}
	if change != nil {
		change(tbs)
	}
	key := newKey(t)
	der, err := x509.CreateCertificate(rand.Reader, tbs, tbs, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func TestPrincipalOf(t *testing.T) {
	want := auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:s-1"}
	if got, err := ca.PrincipalOf(selfSigned(t, nil)); err != nil || got != want {
		t.Fatalf("PrincipalOf = %v, %v; want %v", got, err, want)
	}
	type C = x509.Certificate
	both := func(s string) func(*C) {
		return func(c *C) { c.Subject.CommonName, c.EmailAddresses = s, []string{s} }
	}
	for name, change := range map[string]func(*C){
		"authority":        func(c *C) { c.IsCA = true },
		"certificate sign": func(c *C) { c.KeyUsage |= x509.KeyUsageCertSign },
		"no constraints":   func(c *C) { c.BasicConstraintsValid = false },
		"no usage":         func(c *C) { c.ExtKeyUsage = nil },
		"server":           func(c *C) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} },
		"server too":       func(c *C) { c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) },
		"any usage":        func(c *C) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} },
		"no organisation":  func(c *C) { c.URIs = nil },
		"two":              func(c *C) { c.URIs = append(c.URIs, uri(t, "urn:keepmq:org:def456")) },
		"twice":            func(c *C) { c.URIs = append(c.URIs, c.URIs[0]) },
		"other URI":        func(c *C) { c.URIs[0] = uri(t, "https://keepmq.example/abc123") },
		"long":             func(c *C) { c.URIs[0] = uri(t, "urn:keepmq:org:abc1234") },
		"query":            func(c *C) { c.URIs[0] = uri(t, "urn:keepmq:org:abc123?x=1") },
		"fragment":         func(c *C) { c.URIs[0] = uri(t, "urn:keepmq:org:abc123#x") },
		"other address":    func(c *C) { c.EmailAddresses = []string{"d:sensor:s-2"} },
		"no address":       func(c *C) { c.EmailAddresses = nil },
		"two addresses":    func(c *C) { c.EmailAddresses = append(c.EmailAddresses, "d:sensor:s-2") },
		"host":             func(c *C) { c.DNSNames = []string{"localhost"} },
		"IP":               func(c *C) { c.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)} },
		"more in subject":  func(c *C) { c.Subject.Organization = []string{"x"} },
		"two names": func(c *C) {
			c.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: []int{2, 5, 4, 3}, Value: "d:sensor:s-2"}}
		},
		"no subject":  func(c *C) { c.Subject = pkix.Name{} },
		"application": both("a:abc123:app"),
		"upper case":  both("D:sensor:s-1"),
		"no id":       both("d:sensor:"),
		"no type":     both("d::s-1"),
		"space":       both("d:sensor:s-1 x"),
		"no letter":   both(":sensor:s-1"),
		"slash":       both("d:sensor:s/1"),
	} {
		t.Run(name, func(t *testing.T) {
			p, err := ca.PrincipalOf(selfSigned(t, change))
			if errs.CodeOf(err) != errs.Unauthenticated || p != (auth.Principal{}) {
				t.Errorf("PrincipalOf = %v, %v; want a refusal", p, err)
			}
		})
	}
	now := func(host string) func(*C) {
		return func(c *C) { c.EmailAddresses, c.URIs = nil, []*url.URL{uri(t, "keepmq://"+host)} }
	}
	if got, err := ca.PrincipalOf(selfSigned(t, now("abc123.keepmq.internal/d/sensor/s-1"))); err != nil || got != want {
		t.Errorf("PrincipalOf = %v, %v; want %v", got, err, want)
	}
	for _, host := range []string{"abc123", "abc123/d/sensor/s-1", "abc123.keepmq.internal", "abc123.keepmq.internal/d/sensor/s-2", "abc123.keepmq.internal/g/sensor/s-1",
		"x.abc123.keepmq.internal/d/sensor/s-1", "abc123.keepmq.internal:1/d/sensor/s-1", "abc123@def456.keepmq.internal/d/sensor/s-1", "ABC123.keepmq.internal/d/sensor/s-1",
		"abc123.keepmq.internal/d/sensor/s-1?", "abc123.keepmq.internal/d/sensor/s%2D1", "abc123.keepmq.internal.example/d/sensor/s-1"} {
		if p, err := ca.PrincipalOf(selfSigned(t, now(host))); err == nil {
			t.Errorf("%s is %v", host, p)
		}
	}
	if p, err := ca.PrincipalOf(selfSigned(t, func(c *C) { now("abc123.keepmq.internal/d/sensor/s-1")(c); c.EmailAddresses = []string{"d:sensor:s-1"} })); err == nil {
		t.Errorf("half of each form is %v", p)
	}
	if _, err := ca.PrincipalOf(nil); errs.CodeOf(err) != errs.Unauthenticated {
		t.Errorf("no certificate: %v", err)
	}
}

// FuzzPrincipalOf: whatever a certificate says, the answer is a refusal or a
// principal for which exactly these names would be issued.
func FuzzPrincipalOf(f *testing.F) {
	f.Add("d:sensor:s-1", "d:sensor:s-1", "urn:keepmq:org:abc123")
	f.Add("g:gw:1", "g:gw:1", "urn:keepmq:org:000000")
	f.Add("d:a:b:c", "", "urn:keepmq:org:ABC123")
	f.Add("d:sensor:s-1", "", "keepmq://abc123.keepmq.internal/d/sensor/s-1")
	f.Fuzz(func(t *testing.T, common, email, where string) {
		u, err := url.Parse(where)
		if err != nil {
			return
		}
		cert := &x509.Certificate{
			Subject: pkix.Name{CommonName: common, Names: []pkix.AttributeTypeAndValue{{Type: []int{2, 5, 4, 3}, Value: common}}},
			URIs:    []*url.URL{u}, BasicConstraintsValid: true,
			KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		if email != "" {
			cert.EmailAddresses = []string{email}
		}
		p, err := ca.PrincipalOf(cert)
		if err != nil {
			if errs.CodeOf(err) != errs.Unauthenticated || p != (auth.Principal{}) {
				t.Fatalf("refused with %v and %v", p, err)
			}
			return
		}
		letter := map[auth.Kind]string{auth.Device: "d:", auth.Gateway: "g:"}[p.Kind]
		former := common == email && u.String() == "urn:keepmq:org:"+string(p.Org)
		present := email == "" && u.String() == "keepmq://"+string(p.Org)+".keepmq.internal/"+strings.ReplaceAll(common, ":", "/")
		if letter == "" || letter+p.ID != common || !former && !present {
			t.Fatalf("%q %q %q is %v", common, email, where, p)
		}
	})
}

// FuzzCertificate gives PrincipalOf what the parser makes of any bytes.
func FuzzCertificate(f *testing.F) {
	f.Add([]byte{0x30, 0x80})
	f.Fuzz(func(t *testing.T, der []byte) {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return
		}
		if p, err := ca.PrincipalOf(cert); err == nil && p.Kind != auth.Device && p.Kind != auth.Gateway {
			t.Fatalf("a certificate is %v", p)
		}
	})
}

func FuzzParseRequest(f *testing.F) {
	f.Add([]byte{0x30, 0x80})
	f.Fuzz(func(t *testing.T, der []byte) {
		csr, err := ca.ParseRequest(der)
		if err != nil {
			if errs.CodeOf(err) != errs.Invalid || errs.Message(err) == "" || csr != nil {
				t.Fatalf("refused with %v", err)
			}
			return
		}
		if err := csr.CheckSignature(); err != nil {
			t.Fatalf("accepted without proof: %v", err)
		}
	})
}

func TestParseRequestSize(t *testing.T) {
	if _, err := ca.ParseRequest(make([]byte, 1<<20)); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("a megabyte: %v, want a refusal", err)
	}
}
