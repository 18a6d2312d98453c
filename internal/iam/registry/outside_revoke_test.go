package registry

import (
	"crypto/x509"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// Each scope ends the certificates of an own CA that it names, and no others.
func TestRevokeOutside(t *testing.T) {
	w, ctx := plants(t), t.Context()
	f, foreign := newFactory(t, w), newFactory(t, w)
	w.newType(t, "plant1", "t", records.ClassDevice)
	f.brings("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, Types: []string{"t"}, Most: 9})
	foreign.brings("plant2", authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 9})
	w.namedUser(t, "plant1", "ann", "password-1")
	w.namedUser(t, "plant1", "bob", "password-1")
	certs := map[string]*x509.Certificate{"foreign": foreign.named("ann")} // with the serial of a
	for _, name := range []string{"a", "b", "c", "ann", "bob"} {
		certs[name] = f.named(name)
	}
	refs := map[string]auth.Ref{}
	for name, c := range certs {
		g, err := w.Verifier.Verify(ctx, showing(c))
		check(t, err)
		refs[name] = g.Ref()
	}
	revoked := map[string]bool{}
	for _, row := range []struct {
		scope      ca.Scope
		user, hits string
	}{
		{scope: ca.Scope{Serial: certs["a"].SerialNumber.Text(16)}, hits: "a"},
		{scope: ca.Scope{Type: "t", Device: "b"}, hits: "b"},
		{scope: ca.Scope{Type: "t"}, hits: "c"},
		{user: "ann", hits: "ann"},
		{scope: ca.Scope{Authority: ca.KeyIDOf(f.cert)}, hits: "bob"},
	} {
		v := certificates.Revocation{Scope: row.scope, User: row.user, Reason: "key-compromise"}
		v.Org = "plant1"
		planned, err := w.Certificates.PreviewRevocation(ctx, w.admin, v)
		check(t, err)
		hit, err := w.Certificates.Revoke(ctx, w.admin, v)
		if err != nil || hit != planned || hit != (certificates.Hit{Certificates: 1, Devices: 1, Outside: 1}) {
			t.Fatalf("%s: planned %+v, hit %+v, %v", row.hits, planned, hit, err)
		}
		revoked[row.hits] = true
		for name, c := range certs {
			_, connect := w.Verifier.Verify(ctx, showing(c))
			_, stay := w.Verifier.Renew(ctx, refs[name])
			if (connect != nil) != revoked[name] || (stay != nil) != revoked[name] {
				t.Errorf("after %s, %s connects: %v; stays: %v", row.hits, name, connect, stay)
			}
		}
	}

	// A revocation outlives the device, which a new certificate can register again.
	check(t, w.Devices.DeleteDevice(ctx, w.admin, "plant1", "t", "a"))
	w.signsIn(t, showing(certs["a"]), "")
	_, err := w.Devices.Device(ctx, w.admin, "plant1", "t", "a")
	wantCode(t, err, errs.NotFound)
	w.signsIn(t, showing(f.named("a")), "device:plant1:t:a")

	unseen := f.named("d")
	shown := certificates.ShownOf(unseen)
	v := certificates.Revocation{Scope: ca.Scope{Org: "plant1", Serial: shown.Serial}, Key: shown.Key, Reason: "cessation"}
	for _, want := range []int64{1, 0} {
		if hit, err := w.Certificates.Revoke(ctx, w.admin, v); err != nil || hit.Certificates != want {
			t.Errorf("a certificate that was never used: %+v, %v", hit, err)
		}
	}
	w.signsIn(t, showing(unseen), "")
	v.Type, v.Device = "t", "a" // the right to one device must not reach any certificate
	_, err = w.Certificates.Revoke(ctx, w.admin, v)
	wantCode(t, err, errs.Invalid)

	page, next, err := w.Certificates.OutsideRevocations(ctx, w.admin, "plant1", iam.Page{Limit: 4})
	check(t, err)
	rest, _, err := w.Certificates.OutsideRevocations(ctx, w.admin, "plant1", iam.Page{After: next})
	if err != nil || len(page) != 4 || len(rest) != 2 {
		t.Errorf("listed %v and %v: %v", page, rest, err)
	}
}

func TestRevokeOutsideSparesOthers(t *testing.T) {
	w, ctx := plants(t), t.Context()
	fleet, f := newFactory(t, w), newFactory(t, w)
	fleet.brings("plant1", authorities.ClientAuthority{Identity: ca.IdentityNone})
	f.brings("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 1})
	w.namedUser(t, "plant1", "ann", "password-1")
	ann, bob := nameLogin("ann", "password-1"), showing(f.named("bob"))
	ann.Certificate = fleet.named("everybody")
	bothSignIn := func() {
		w.signsIn(t, ann, "user:plant1:ann")
		w.signsIn(t, bob, "user:plant1:bob")
	}
	revoke := func(a iam.Actor, serial, user string) error {
		v := certificates.Revocation{Scope: ca.Scope{Org: "plant1", Serial: serial}, User: user, Reason: "cessation"}
		return second(w.Certificates.Revoke(ctx, a, v))
	}
	bothSignIn()
	check(t, revoke(w.admin, "", "ann")) // her certificate is the whole fleet's
	wantCode(t, revoke(w.admin, certificates.SerialOf(bob.Certificate), ""), errs.Conflict)
	key, _, err := w.Applications.CreateApplication(ctx, w.admin,
		records.Application{Org: "plant1", Name: "devices", Permissions: []string{"device:credential"}})
	check(t, err)
	keeper := iam.Actor{Principal: auth.Principal{Org: "plant1", Kind: auth.Application, ID: key.Key}}
	wantCode(t, revoke(keeper, "", "bob"), errs.Denied)
	check(t, revoke(keeper, "", ""))
	bothSignIn()
	check(t, revoke(w.admin, "", ""))
	w.signsIn(t, ann, "")
	w.signsIn(t, bob, "")
}

func TestEnrolledCertificateIgnoresUserName(t *testing.T) {
	w := plants(t)
	w.newType(t, "plant2", "t", records.ClassDevice)
	token := w.newDevice(t, records.Device{Org: "plant2", Type: "t", ID: "d"}).Reveal()
	w.namedUser(t, "plant1", "ann", "password-1")
	iot, _ := w.simple(t)
	certs := map[auth.OrgID]*x509.Certificate{"plant2": w.enrolled(t, "plant2"), iot: w.enrolled(t, iot)}
	ownID := "d:" + string(iot) + ":t:d"
	login := func(org auth.OrgID, client, name, password string) auth.Credentials {
		c := nameLogin(name, password)
		c.ClientID, c.Certificate, c.HasPassword = client, certs[org], password != ""
		return c
	}
	for _, name := range []string{"DVES_USER", "d", "plant2/d", "ann", "plant1/ann", "", " odd\tname"} {
		for _, password := range []string{"", "password-1"} {
			w.signsIn(t, login("plant2", "any", name, password), "device:plant2:t:d")
			w.signsIn(t, login(iot, ownID, name, password), "device:"+string(iot)+":t:d")
		}
	}
	w.signsIn(t, login(iot, ownID, verify.UserDeviceToken, "wrong"), "")
	w.signsIn(t, login(iot, ownID+"2", "ann", "password-1"), "")
	if !slices.ContainsFunc(w.RefusalLog.List(string(iot)), func(r refusal.Refusal) bool { return strings.Contains(r.Reason, "d:ORG:TYPE:ID") }) {
		t.Error("the certificate's organisation is not told of the wrong client id")
	}
	elsewhere := login("plant2", "any", "ann", "password-1")
	elsewhere.ServerName = "plant1.messaging.example.org"
	w.signsIn(t, elsewhere, "")

	// An ignored password is no second proof.
	_, err := w.Networks.SetPolicies(t.Context(), w.admin, "plant2", networks.Policies{Default: networks.PolicyBoth})
	check(t, err)
	w.signsIn(t, login("plant2", "any", "plant2/d", "wrong"), "")
	w.signsIn(t, login("plant2", "any", "plant2/d", token), "device:plant2:t:d")
}
