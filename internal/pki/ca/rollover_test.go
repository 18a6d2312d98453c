package ca

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

var ann = audit.Event{Actor: auth.Principal{Kind: auth.Person, ID: "ann"}, Address: "192.0.2.7"}

// knows reports whether somebody whose CA file is text can verify the server.
func knows(t *testing.T, c *CA, text []byte) error {
	t.Helper()
	cert := server(t, c, []string{"localhost"})
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	for _, der := range cert.Certificate[1:] {
		a, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		between.AddCert(a)
	}
	_, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, DNSName: "localhost", CurrentTime: c.clock()})
	return err
}

func TestRollover(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	now := time.Now()
	c := clocked(t, &now)
	old := c.RootPEM()
	device := issueFor(t, c, sensor)
	if err := c.Retire(t.Context(), ann, hexSerial(c.state.Load().roots[0].cert.SerialNumber)); errs.CodeOf(err) != errs.Conflict {
		t.Errorf("the only root is retired: %v", err)
	}

	now = now.Add(time.Second)
	if err := c.Rotate(t.Context(), ann, true); err != nil {
		t.Fatal(err)
	}
	both := c.RootPEM()
	next, ok := strings.CutPrefix(string(both), string(old))
	if !ok || next == "" {
		t.Fatalf("clients are given\n%s\nwant the former root and the next", both)
	}
	if err := c.Rotate(t.Context(), ann, true); errs.CodeOf(err) != errs.Conflict {
		t.Errorf("a third root: %v", err)
	}
	for name, text := range map[string][]byte{"the former root": old, "both": both} {
		if err := knows(t, c, text); err != nil {
			t.Errorf("who knows %s: %v", name, err)
		}
	}
	if err := c.VerifyClient(t.Context(), device[:1]); err != nil {
		t.Errorf("a device from before: %v", err)
	}
	other := issueFor(t, c, auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:other"})
	for name, text := range map[string][]byte{"both roots": both, "the next": []byte(next)} {
		if out, ok := judge(t, text, other); !ok {
			t.Errorf("openssl, who knows %s, refuses a new certificate: %s", name, out)
		}
	}
	known, between := x509.NewCertPool(), x509.NewCertPool()
	known.AppendCertsFromPEM(old)
	for _, a := range other[1:] {
		between.AddCert(a)
	}
	if _, err := other[0].Verify(x509.VerifyOptions{Roots: known, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
		t.Errorf("an agent that knows the former root does not take its new certificate: %v", err)
	}

	all, err := c.Standings(t.Context())
	if err != nil || len(all) != 4 || !all[0].Signs || all[0].Shown || all[0].Devices != 1 || all[1].Signs || !all[1].Shown || all[1].Devices != 1 {
		t.Fatalf("standings: %+v, %v", all, err)
	}
	former := all[1].Serial
	if err := c.Retire(t.Context(), ann, former); errs.CodeOf(err) != errs.Conflict || !strings.Contains(errs.Message(err), "1 devices") || !strings.Contains(errs.Message(err), sensor.ID) {
		t.Errorf("retired, and a device is cut off: %v", err)
	}
	now = now.AddDate(0, 0, 3)
	if err := c.Retire(t.Context(), ann, former); errs.CodeOf(err) != errs.Conflict {
		t.Errorf("retired, and a device that is off for the weekend is cut off: %v", err)
	}
	now = now.AddDate(0, 0, -3).Add(time.Second)
	renewed := issueFor(t, c, sensor)
	for _, point := range []string{"BEFORE DELETE ON ca_authority", "AFTER INSERT ON audit_event"} {
		dbtest.Break(t, c.db, point)
		if err := c.Retire(t.Context(), ann, former); err == nil {
			t.Errorf("%s: retired all the same", point)
		}
		dbtest.Mend(t, c.db)
		if err := c.VerifyClient(t.Context(), device[:1]); err != nil || string(c.RootPEM()) != string(both) {
			t.Errorf("%s: half of it is done: %v", point, err)
		}
	}
	if err := c.Retire(t.Context(), ann, former); err != nil {
		t.Fatal(err)
	}
	if string(c.RootPEM()) != next {
		t.Errorf("clients are still given the former root")
	}
	if err := knows(t, c, []byte(next)); err != nil {
		t.Errorf("who knows the next root: %v", err)
	}
	if err := knows(t, c, old); err == nil {
		t.Error("the server is still of the former root")
	}
	if err := c.VerifyClient(t.Context(), device[:1]); errs.CodeOf(err) != errs.Unauthenticated {
		t.Errorf("a certificate below the former root: %v", err)
	}
	if err := c.VerifyClient(t.Context(), renewed[:1]); err != nil {
		t.Error(err)
	}
	for cert, want := range map[*x509.Certificate]bool{device[0]: true, renewed[0]: false, other[0]: false} {
		if got, err := c.Revoked(t.Context(), cert.SerialNumber); err != nil || got != want {
			t.Errorf("%s: revoked is %v, want %v: %v", cert.Subject, got, want, err)
		}
	}
	if err := c.Retire(t.Context(), ann, former); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("retired twice: %v", err)
	}
	again, err := open(t.Context(), c.db, c.ring, c.clock)
	if err != nil || string(again.RootPEM()) != next {
		t.Errorf("after a restart there are other roots, %v", err)
	}
}

// TestRotateInterrupted breaks it at every statement that writes.
func TestRotateInterrupted(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	before := string(c.RootPEM())
	for _, point := range []string{
		"AFTER INSERT ON ca_authority WHEN NEW.role = 'root'",
		"AFTER INSERT ON ca_authority WHEN NEW.role = 'issuing'",
		"BEFORE INSERT ON ca_certificate WHEN NEW.profile = 'cross'",
		"AFTER INSERT ON ca_authority WHEN NEW.role = 'cross'",
		"AFTER UPDATE ON ca_certificate WHEN NEW.state = 'issued' AND NEW.profile = 'cross'",
	} {
		dbtest.Break(t, c.db, point)
		if err := c.Rotate(t.Context(), ann, true); err == nil || !strings.Contains(err.Error(), "injected") {
			t.Errorf("%s: %v, want the injected error", point, err)
		}
		dbtest.Mend(t, c.db)
		again, err := open(t.Context(), c.db, c.ring, c.clock)
		if err != nil || string(c.RootPEM()) != before || string(again.RootPEM()) != before || len(again.state.Load().issuing) != 1 {
			t.Errorf("%s: something is left of it, %v", point, err)
		}
	}
	// The issuing authority alone.
	now = now.Add(time.Second)
	was := c.Chain()[0]
	if err := c.Rotate(t.Context(), ann, false); err != nil {
		t.Fatal(err)
	}
	if string(c.RootPEM()) != before || c.Chain()[0].Equal(was) {
		t.Error("the root changed, or the issuing authority did not")
	}
	if err := knows(t, c, []byte(before)); err != nil {
		t.Error(err)
	}
}

func TestLookupAcrossRetirementIsNotCached(t *testing.T) {
	var cache anchors
	now := time.Now()
	_, generation, _ := cache.get("id", now)
	cache.clear()
	cache.put("id", anchor{}, generation, now)
	if _, _, ok := cache.get("id", now); ok {
		t.Error("an authority that was read before the retirement is cached")
	}
}
