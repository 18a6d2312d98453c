package ca

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// shell returns what runs commands of openssl in dir; it returns their output and
// whether they succeeded.
func shell(t *testing.T, dir string) func(script string) (string, bool) {
	t.Helper()
	testtool.Need(t, "openssl")
	return func(script string) (string, bool) {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		return string(out), err == nil
	}
}

func writePEM(t *testing.T, dir, name, kind string, all ...[]byte) {
	t.Helper()
	var b bytes.Buffer
	for _, der := range all {
		if err := pem.Encode(&b, &pem.Block{Type: kind, Bytes: der}); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, name), b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}

func requestOf(t testing.TB) *x509.CertificateRequest {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		t.Fatal(err)
	}
	return &x509.CertificateRequest{Raw: der}
}

func clientOf(t *testing.T, c *CA, id string) *x509.Certificate {
	t.Helper()
	chain, err := c.Issue(t.Context(), Request{Principal: auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:" + id}, CSR: requestOf(t)})
	if err != nil {
		t.Fatal(err)
	}
	return chain[0]
}

// issuerOf returns the serial number of the authority that issued cert.
func issuerOf(t *testing.T, c *CA, cert *x509.Certificate) string {
	t.Helper()
	var issuer string
	err := c.db.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return tx.QueryRowContext(t.Context(), `SELECT issuer FROM ca_certificate WHERE serial = $1`, hexSerial(cert.SerialNumber)).Scan(&issuer)
	})
	if err != nil {
		t.Fatal(err)
	}
	return issuer
}

func listFor(t *testing.T, c *CA, issuer string) (CRL, *x509.RevocationList, *x509.RevocationList) {
	t.Helper()
	l, err := c.CRL(t.Context(), issuer)
	if err != nil {
		t.Fatal(err)
	}
	complete, err := x509.ParseRevocationList(l.Complete)
	if err != nil {
		t.Fatal(err)
	}
	delta, err := x509.ParseRevocationList(l.Delta)
	if err != nil {
		t.Fatal(err)
	}
	if complete.Number.Cmp(delta.Number) != 0 {
		t.Errorf("the list has number %v, its delta %v", complete.Number, delta.Number)
	}
	return l, complete, delta
}

// The list has a new number when something has changed or half of its life is
// over, and only then; a restart does not go back.
func TestCRL(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	c.PublishAt("https://gate.example:8443/pki/")
	a, b := clientOf(t, c, "a"), clientOf(t, c, "b")
	issuer := issuerOf(t, c, a)
	if len(a.CRLDistributionPoints) != 1 || a.CRLDistributionPoints[0] != "https://gate.example:8443/pki/"+issuer+"/crl" ||
		len(a.OCSPServer) != 1 || a.OCSPServer[0] != "https://gate.example:8443/pki/"+issuer+"/ocsp" {
		t.Errorf("the certificate says %v %v", a.CRLDistributionPoints, a.OCSPServer)
	}
	want := func(step string, number int64, entries, fresh int) {
		t.Helper()
		_, complete, delta := listFor(t, c, issuer)
		if complete.Number.Int64() != number || len(complete.RevokedCertificateEntries) != entries || len(delta.RevokedCertificateEntries) != fresh {
			t.Errorf("%s: number %v with %d entries, %d of them new; want %d, %d, %d", step, complete.Number,
				len(complete.RevokedCertificateEntries), len(delta.RevokedCertificateEntries), number, entries, fresh)
		}
	}
	revoke := func(cert *x509.Certificate) {
		t.Helper()
		if err := c.Revoke(t.Context(), cert.SerialNumber, 1); err != nil {
			t.Fatal(err)
		}
	}
	want("the first", 1, 0, 0)
	want("nothing new", 1, 0, 0)
	revoke(a)
	want("one revoked", 2, 1, 1)
	revoke(a)
	want("again", 2, 1, 1)
	again, err := open(t.Context(), c.db, c.ring, c.clock)
	if err != nil {
		t.Fatal(err)
	}
	c = again
	want("after a restart", 2, 1, 1)
	revoke(b)
	want("another", 3, 2, 2)
	now = now.Add(crlRenew + time.Minute)
	want("half its life is over", 4, 2, 2)
	now = now.Add(crlRenew + time.Minute)
	want("the base has ended", 5, 2, 0)
	now = now.Add(crlLife)
	want("ended a while ago", 6, 2, 0)
	now = now.Add(crlKeep)
	want("long ended", 7, 0, 0)
	if _, err := c.CRL(t.Context(), strings.Repeat("0", 32)); err == nil {
		t.Error("an authority that is not there has a list")
	}
}

// Nothing is shown that is not kept: if storing fails, the number is not used up.
func TestCRLIsKeptFirst(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	issuer := hexSerial(c.Chain()[0].SerialNumber)
	dbtest.Break(t, c.db, "BEFORE INSERT ON ca_crl")
	if l, err := c.CRL(t.Context(), issuer); err == nil || l.Complete != nil {
		t.Errorf("a list that is not kept is shown: %v", err)
	}
	dbtest.Mend(t, c.db)
	if _, l, _ := listFor(t, c, issuer); l.Number.Int64() != 1 {
		t.Errorf("the first list has number %v", l.Number)
	}
}

// OpenSSL verifies with our lists, complete and delta, and refuses what they have.
func TestOpenSSLReadsOurLists(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	now := time.Now()
	c := clocked(t, &now)
	dir := t.TempDir()
	sh := shell(t, dir)
	good, bad, late := clientOf(t, c, "good"), clientOf(t, c, "bad"), clientOf(t, c, "late")
	issuer := issuerOf(t, c, good)
	issuing, err := c.Authorities(t.Context(), good)
	if err != nil {
		t.Fatal(err)
	}
	root := c.state.Load().roots[0].cert
	if err := c.Revoke(t.Context(), bad.SerialNumber, 1); err != nil {
		t.Fatal(err)
	}
	first, _, _ := listFor(t, c, issuer)
	if err := c.Revoke(t.Context(), late.SerialNumber, 4); err != nil {
		t.Fatal(err)
	}
	second, _, _ := listFor(t, c, issuer)
	above, _, _ := listFor(t, c, hexSerial(root.SerialNumber))
	middle, _, _ := listFor(t, c, hexSerial(issuing[1].SerialNumber))
	writePEM(t, dir, "ca.pem", "CERTIFICATE", root.Raw, issuing[0].Raw, issuing[1].Raw)
	writePEM(t, dir, "first.pem", "X509 CRL", first.Complete, middle.Complete, above.Complete)
	writePEM(t, dir, "delta.pem", "X509 CRL", first.Complete, second.Delta, middle.Complete, middle.Delta, above.Complete, above.Delta)
	writePEM(t, dir, "second.pem", "X509 CRL", second.Complete, middle.Complete, above.Complete)
	for name, cert := range map[string]*x509.Certificate{"good": good, "bad": bad, "late": late} {
		writePEM(t, dir, name+".pem", "CERTIFICATE", cert.Raw)
	}
	for _, tt := range []struct {
		crl, more, name string
		want            bool
	}{
		{"first", "", "good", true}, {"first", "", "bad", false}, {"first", "", "late", true},
		{"second", "", "good", true}, {"second", "", "bad", false}, {"second", "", "late", false},
		{"delta", "-use_deltas -extended_crl", "good", true}, {"delta", "-use_deltas -extended_crl", "bad", false},
	} {
		out, ok := sh(fmt.Sprintf("openssl verify -crl_check_all %s -CAfile ca.pem -CRLfile %s.pem %s.pem", tt.more, tt.crl, tt.name))
		if ok != tt.want || !ok && !strings.Contains(out, "certificate revoked") {
			t.Errorf("%+v: %v: %s", tt, ok, out)
		}
	}
	if out, ok := sh("openssl crl -in second.pem -noout -text -CAfile ca.pem -crlnumber"); !ok || !strings.Contains(out, "verify OK") ||
		!strings.Contains(out, "Key Compromise") || !strings.Contains(out, "Superseded") {
		t.Errorf("openssl crl: %s", out)
	}
}

// OpenSSL asks, and verifies the answers: with a nonce, and about what we never issued.
func TestOpenSSLReadsOurStatus(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	now := time.Now()
	c := clocked(t, &now)
	dir := t.TempDir()
	sh := shell(t, dir)
	good, bad := clientOf(t, c, "good"), clientOf(t, c, "bad")
	issuer := issuerOf(t, c, good)
	above, err := c.Authorities(t.Context(), good)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Revoke(t.Context(), bad.SerialNumber, 1); err != nil {
		t.Fatal(err)
	}
	writePEM(t, dir, "root.pem", "CERTIFICATE", c.state.Load().roots[0].cert.Raw)
	writePEM(t, dir, "issuer.pem", "CERTIFICATE", above[0].Raw)
	writePEM(t, dir, "above.pem", "CERTIFICATE", above[0].Raw, above[1].Raw)
	ask := func(which, more string) string {
		t.Helper()
		if out, ok := sh("openssl ocsp -issuer issuer.pem " + which + " " + more + " -reqout request"); !ok {
			t.Fatal(out)
		}
		request, err := os.ReadFile(filepath.Join(dir, "request"))
		if err != nil {
			t.Fatal(err)
		}
		s, err := c.OCSP(t.Context(), issuer, request)
		if err != nil {
			t.Fatal(err)
		}
		if s.Until.IsZero() != (more == "") {
			t.Errorf("%s: may be shown to others until %v", more, s.Until)
		}
		if err := os.WriteFile(filepath.Join(dir, "response"), s.Response, 0o600); err != nil {
			t.Fatal(err)
		}
		out, ok := sh("openssl ocsp -no_nonce -CAfile root.pem -verify_other above.pem -issuer issuer.pem " + which + " -reqin request -respin response")
		if !ok || !strings.Contains(out, "Response verify OK") || strings.Contains(out, "WARNING") {
			t.Errorf("%s %s: %s", which, more, out)
		}
		return out
	}
	for _, more := range []string{"", "-no_nonce"} {
		if out := ask("-serial 0x"+hexSerial(good.SerialNumber), more); !strings.Contains(out, ": good") {
			t.Error(out)
		}
		if out := ask("-sha256 -serial 0x"+hexSerial(bad.SerialNumber), more); !strings.Contains(out, ": revoked") || !strings.Contains(out, "keyCompromise") {
			t.Error(out)
		}
		if out := ask("-serial 0x1234", more); !strings.Contains(out, ": unknown") {
			t.Error(out)
		}
		if out := ask("-serial 0x"+hexSerial(good.SerialNumber)+" -serial 0x"+hexSerial(bad.SerialNumber), more); !strings.Contains(out, ": good") || !strings.Contains(out, ": revoked") {
			t.Error(out)
		}
	}
	// What was remembered does not outlive a revocation.
	if err := c.Revoke(t.Context(), good.SerialNumber, 0); err != nil {
		t.Fatal(err)
	}
	if out := ask("-serial 0x"+hexSerial(good.SerialNumber), "-no_nonce"); !strings.Contains(out, ": revoked") {
		t.Error(out)
	}
	for name, from := range map[string]string{"another authority": hexSerial(c.state.Load().roots[0].cert.SerialNumber), "none": hexSerial(big.NewInt(7))} {
		request, err := os.ReadFile(filepath.Join(dir, "request"))
		if err != nil {
			t.Fatal(err)
		}
		if s, err := c.OCSP(t.Context(), from, request); err != nil || !bytes.Equal(s.Response, []byte{0x30, 3, 0x0a, 1, 6}) {
			t.Errorf("%s: %x, %v", name, s.Response, err)
		}
	}
}
