package ca

import (
	"math/big"
	"slices"
	"testing"
	"time"

	"crypto/x509"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca/ocsp"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// told returns why the authority by says that a certificate is revoked, in its list
// and by OCSP, which must agree; -1: it is not.
func told(t *testing.T, c *CA, by *x509.Certificate, serial *big.Int) int {
	t.Helper()
	_, list, _ := listFor(t, c, hexSerial(by.SerialNumber))
	reason := -1
	for _, e := range list.RevokedCertificateEntries {
		if e.SerialNumber.Cmp(serial) == 0 {
			reason = e.ReasonCode
		}
	}
	ask, err := ocsp.Ask(by, serial, []byte("once"))
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.OCSP(t.Context(), hexSerial(by.SerialNumber), ask)
	if err != nil {
		t.Fatal(err)
	}
	w, err := ocsp.Read(s.Response, by, serial, []byte("once"), c.clock())
	if err != nil || (w.State == ocsp.Revoked) != (reason >= 0) || reason >= 0 && w.Reason != reason {
		t.Errorf("the list says %d of %x, OCSP says %+v, %v", reason, serial, w, err)
	}
	return reason
}

// An authority is revoked with all that it has signed; its issuer says so, and the
// next one signs.
func TestRevokeAuthority(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	other := auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:other"}
	device, kept := issueFor(t, c, sensor), issueFor(t, c, other)
	ofOrg, issuing, root := device[1], c.state.Load().issuing[0].cert, c.state.Load().roots[0].cert
	serverBefore := server(t, c, []string{"localhost"})

	for serial, want := range map[string]errs.Code{hexSerial(root.SerialNumber): errs.Conflict, hexSerial(device[0].SerialNumber): errs.NotFound, "00": errs.NotFound} {
		if _, err := c.RevokeAuthority(t.Context(), ann, serial, 1); errs.CodeOf(err) != want {
			t.Errorf("%s is revoked as an authority: %v", serial, err)
		}
	}
	serial := hexSerial(ofOrg.SerialNumber)
	for _, point := range []string{"AFTER UPDATE ON ca_certificate", "AFTER INSERT ON audit_event"} {
		dbtest.Break(t, c.db, point)
		if _, err := c.RevokeAuthority(t.Context(), ann, serial, 1); err == nil {
			t.Errorf("%s: revoked all the same", point)
		}
		dbtest.Mend(t, c.db)
		if err := c.VerifyClient(t.Context(), device[:1]); err != nil {
			t.Errorf("%s: half of it is done: %v", point, err)
		}
	}
	f, err := c.Falls(t.Context(), serial)
	if err != nil || f.Authorities != 1 || f.Replaced || !slices.Equal(f.Orgs, []OrgFall{{"abc123", 2, 2}}) {
		t.Errorf("before: %+v, %v", f, err)
	}
	if _, err := c.RevokeAuthority(t.Context(), ann, serial, 1); err != nil {
		t.Fatal(err)
	}
	if err := c.VerifyClient(t.Context(), device[:1]); errs.CodeOf(err) != errs.Unauthenticated {
		t.Errorf("a device below it gets through TLS: %v", err)
	}
	if got := [3]int{told(t, c, issuing, ofOrg.SerialNumber), told(t, c, ofOrg, device[0].SerialNumber), told(t, c, ofOrg, kept[0].SerialNumber)}; got != [3]int{reasonAuthority, 4, 4} {
		t.Errorf("told reasons %v", got)
	}

	// The next one signs. A device that has a certificate of it need not enrol again.
	now = now.Add(time.Second)
	again := issueFor(t, c, sensor)
	if again[1].Equal(ofOrg) || c.VerifyClient(t.Context(), again[:1]) != nil {
		t.Error("the organisation has no good authority again")
	}
	if f, err = c.RevokeAuthority(t.Context(), ann, serial, 1); err != nil || f.Authorities != 0 || len(f.Orgs) != 0 {
		t.Errorf("twice: %+v, %v", f, err)
	}

	// The issuing authority, with the server's certificate.
	f, err = c.RevokeAuthority(t.Context(), ann, hexSerial(issuing.SerialNumber), 4)
	if err != nil || f.Authorities != 2 || !f.Replaced || !slices.Equal(f.Orgs, []OrgFall{{"abc123", 1, 1}}) {
		t.Errorf("the issuing authority: %+v, %v", f, err)
	}
	if told(t, c, root, issuing.SerialNumber) != 4 || told(t, c, issuing, again[1].SerialNumber) != 4 || told(t, c, issuing, serverBefore.Leaf.SerialNumber) != 4 {
		t.Error("its issuer does not say that it is revoked, or it does not say what falls with it")
	}
	if c.Chain()[0].Equal(issuing) || c.VerifyClient(t.Context(), again[:1]) == nil {
		t.Error("it is still in use")
	}
	if err := knows(t, c, c.RootPEM()); err != nil {
		t.Error(err)
	}
	reopened, err := open(t.Context(), c.db, c.ring, c.clock)
	if err != nil || !reopened.Chain()[0].Equal(c.Chain()[0]) {
		t.Errorf("after a restart another authority signs, %v", err)
	}

	now = now.Add(time.Second)
	last := issueFor(t, c, other)
	if f, err = c.RevokeAuthority(t.Context(), ann, "", 5); err != nil || f.Authorities != 2 || !f.Replaced || c.VerifyClient(t.Context(), last[:1]) == nil {
		t.Errorf("everything: %+v, %v", f, err)
	}
	now = now.Add(time.Second)
	if fresh := issueFor(t, c, other); c.VerifyClient(t.Context(), fresh[:1]) != nil {
		t.Error("after all was revoked nobody can enrol")
	}
}

// A copy may know that the issuing authority is revoked before it knows the next.
func TestFallsWithoutIssuing(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	ofOrg := issueFor(t, c, sensor)[1]
	err := c.db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		_, err := tx.ExecContext(t.Context(), `UPDATE ca_certificate SET revoked_at = 1 WHERE profile = 'issuing'`)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if f, err := c.Falls(t.Context(), hexSerial(ofOrg.SerialNumber)); err != nil || f.Authorities != 1 || f.Replaced {
		t.Errorf("%+v, %v", f, err)
	}
}

// What an authority signs while it is revoked is given to nobody.
func TestRevokeAuthorityWhileItSigns(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	a, err := c.orgIssuer(t.Context(), sensor.Org)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.RevokeAuthority(t.Context(), ann, hexSerial(a.cert.SerialNumber), 1); err != nil {
		t.Fatal(err)
	}
	e := entry{profile: profileDevice, principal: sensor, tbs: &x509.Certificate{}, key: freshKey(t).Public()}
	if _, err := c.issue(t.Context(), a, e, MinTTL, nil, audit.Event{Org: sensor.Org, Actor: sensor, Action: "certificate.sign"}); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("it still signs: %v", err)
	}
}

// Without the key of the root there must be another authority first.
func TestRevokeAuthorityRootAway(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	text, err := c.ExportRoot(t.Context(), ann)
	if err != nil {
		t.Fatal(err)
	}
	proof, err := ProveRoot(text)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.RemoveRootKey(t.Context(), ann, proof); err != nil {
		t.Fatal(err)
	}
	former := hexSerial(c.state.Load().issuing[0].cert.SerialNumber)
	for _, serial := range []string{former, ""} {
		if _, err := c.RevokeAuthority(t.Context(), ann, serial, 1); errs.CodeOf(err) != errs.Conflict {
			t.Errorf("%q: revoked, and nothing can be signed any more: %v", serial, err)
		}
	}
	now = now.Add(time.Second)
	request, err := c.RequestIssuing(t.Context(), ann)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := SignIssuing(text, request, now)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.InstallIssuing(t.Context(), ann, signed); err != nil {
		t.Fatal(err)
	}
	if f, err := c.RevokeAuthority(t.Context(), ann, former, 1); err != nil || f.Replaced {
		t.Errorf("%+v, %v", f, err)
	}
	issueFor(t, c, sensor)
}

// An organisation that revokes all of its authority has the authority revoked, too.
func TestRevokeScopeOfAuthority(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	device := issueFor(t, c, sensor)
	issuing := c.state.Load().issuing[0].cert
	if n, err := c.RevokeScope(t.Context(), Scope{Org: sensor.Org, Authority: KeyIDOf(device[1])}, 1); err != nil || n != 1 {
		t.Fatalf("%d, %v", n, err)
	}
	if told(t, c, issuing, device[1].SerialNumber) != reasonAuthority || c.VerifyClient(t.Context(), device[:1]) == nil {
		t.Error("the authority is still good")
	}
	if now = now.Add(time.Second); issueFor(t, c, sensor)[1].Equal(device[1]) {
		t.Error("it still signs")
	}
}

// A certificate that was found good is not good for longer than until it is revoked, in
// whichever way.
func TestGoodUntilRevoked(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	for name, revoke := range map[string]func(cert, issuer *x509.Certificate) error{
		"alone": func(cert, _ *x509.Certificate) error { return c.Revoke(t.Context(), cert.SerialNumber, 0) },
		"in a scope": func(*x509.Certificate, *x509.Certificate) error {
			_, err := c.RevokeScope(t.Context(), Scope{Org: sensor.Org, Type: "sensor"}, 0)
			return err
		},
		"with its authority": func(_, issuer *x509.Certificate) error {
			_, err := c.RevokeAuthority(t.Context(), ann, hexSerial(issuer.SerialNumber), 1)
			return err
		},
	} {
		chain, other := issueFor(t, c, sensor), issueFor(t, c, auth.Principal{Org: sensor.Org, Kind: auth.Device, ID: "pump:1"})
		both := func(want ...bool) {
			t.Helper()
			for i, cert := range []*x509.Certificate{chain[0], other[0]} {
				if revoked, err := c.Revoked(t.Context(), cert.SerialNumber); err != nil || revoked != want[i] {
					t.Errorf("%s: certificate %d: revoked %v, %v, want %v", name, i, revoked, err, want[i])
				}
			}
		}
		both(false, false)
		both(false, false) // remembered
		if err := revoke(chain[0], chain[1]); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		both(true, name == "with its authority")
	}
}
