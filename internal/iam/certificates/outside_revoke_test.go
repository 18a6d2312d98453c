package certificates_test

import (
	"crypto/x509"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

// Each scope ends the certificates of an own CA that it names, and no others.
func TestRevokeOutside(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	f, foreign := iamtest.NewFactory(t, w), iamtest.NewFactory(t, w)
	w.NewType(t, "plant1", "t", records.ClassDevice)
	f.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, Types: []string{"t"}, Most: 9})
	foreign.AddTo("plant2", authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 9})
	w.NamedUser(t, "plant1", "ann", "password-1")
	w.NamedUser(t, "plant1", "bob", "password-1")
	certs := map[string]*x509.Certificate{"foreign": foreign.Named("ann")} // with the serial of a
	for _, name := range []string{"a", "b", "c", "ann", "bob"} {
		certs[name] = f.Named(name)
	}
	refs := map[string]auth.Ref{}
	for name, c := range certs {
		g, err := w.Verifier.Verify(ctx, iamtest.Showing(c))
		require.OK(t, err)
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
		{scope: ca.Scope{Authority: ca.KeyIDOf(f.Cert)}, hits: "bob"},
	} {
		v := certificates.Revocation{Scope: row.scope, User: row.user, Reason: "key-compromise"}
		v.Org = "plant1"
		planned, err := w.Certificates.PreviewRevocation(ctx, w.Admin, v)
		require.OK(t, err)
		hit, err := w.Certificates.Revoke(ctx, w.Admin, v)
		if err != nil || hit != planned || hit != (certificates.Hit{Certificates: 1, Devices: 1, Outside: 1, Tokens: v.Device+v.User+v.Serial != ""}) {
			t.Fatalf("%s: planned %+v, hit %+v, %v", row.hits, planned, hit, err)
		}
		revoked[row.hits] = true
		for name, c := range certs {
			_, connect := w.Verifier.Verify(ctx, iamtest.Showing(c))
			_, stay := w.Verifier.Renew(ctx, refs[name])
			if (connect != nil) != revoked[name] || (stay != nil) != revoked[name] {
				t.Errorf("after %s, %s connects: %v; stays: %v", row.hits, name, connect, stay)
			}
		}
	}

	// A revocation outlives the device, which a new certificate can register again.
	require.OK(t, w.Devices.DeleteDevice(ctx, w.Admin, "plant1", "t", "a"))
	w.SignsIn(t, iamtest.Showing(certs["a"]), "")
	_, err := w.Devices.Device(ctx, w.Admin, "plant1", "t", "a")
	iamtest.WantCode(t, err, errs.NotFound)
	w.SignsIn(t, iamtest.Showing(f.Named("a")), "device:plant1:t:a")

	unseen := f.Named("d")
	shown := certificates.ShownOf(unseen)
	v := certificates.Revocation{Scope: ca.Scope{Org: "plant1", Serial: shown.Serial}, Key: shown.Key, Reason: "cessation"}
	for _, want := range []int64{1, 0} {
		if hit, err := w.Certificates.Revoke(ctx, w.Admin, v); err != nil || hit.Certificates != want {
			t.Errorf("a certificate that was never used: %+v, %v", hit, err)
		}
	}
	w.SignsIn(t, iamtest.Showing(unseen), "")
	v.Type, v.Device = "t", "a" // the right to one device must not reach any certificate
	_, err = w.Certificates.Revoke(ctx, w.Admin, v)
	iamtest.WantCode(t, err, errs.Invalid)

	page, next, err := w.Certificates.OutsideRevocations(ctx, w.Admin, "plant1", iam.Page{Limit: 4})
	require.OK(t, err)
	rest, _, err := w.Certificates.OutsideRevocations(ctx, w.Admin, "plant1", iam.Page{After: next})
	if err != nil || len(page) != 4 || len(rest) != 2 {
		t.Errorf("listed %v and %v: %v", page, rest, err)
	}
}

func TestRevokeOutsideSparesOthers(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	fleet, f := iamtest.NewFactory(t, w), iamtest.NewFactory(t, w)
	fleet.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityNone})
	f.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 1})
	w.NamedUser(t, "plant1", "ann", "password-1")
	ann, bob := iamtest.NameLogin("ann", "password-1"), iamtest.Showing(f.Named("bob"))
	ann.Certificate = fleet.Named("everybody")
	bothSignIn := func() {
		w.SignsIn(t, ann, "user:plant1:ann")
		w.SignsIn(t, bob, "user:plant1:bob")
	}
	revoke := func(a iam.Actor, serial, user string) error {
		v := certificates.Revocation{Scope: ca.Scope{Org: "plant1", Serial: serial}, User: user, Reason: "cessation"}
		return iamtest.Second(w.Certificates.Revoke(ctx, a, v))
	}
	bothSignIn()
	require.OK(t, revoke(w.Admin, "", "ann")) // her certificate is the whole fleet's
	iamtest.WantCode(t, revoke(w.Admin, certificates.SerialOf(bob.Certificate), ""), errs.Conflict)
	key, _, err := w.Applications.CreateApplication(ctx, w.Admin,
		records.Application{Org: "plant1", Name: "devices", Permissions: []string{"device:credential"}})
	require.OK(t, err)
	keeper := iam.Actor{Principal: auth.Principal{Org: "plant1", Kind: auth.Application, ID: key.Key}}
	iamtest.WantCode(t, revoke(keeper, "", "bob"), errs.Denied)
	require.OK(t, revoke(keeper, "", ""))
	bothSignIn()
	require.OK(t, revoke(w.Admin, "", ""))
	w.SignsIn(t, ann, "")
	w.SignsIn(t, bob, "")
}

func TestEnrolledCertificateIgnoresUserName(t *testing.T) {
	w := iamtest.Plants(t)
	w.NewType(t, "plant2", "t", records.ClassDevice)
	token := w.NewDevice(t, records.Device{Org: "plant2", Type: "t", ID: "d"}).Reveal()
	w.NamedUser(t, "plant1", "ann", "password-1")
	iot, _ := w.Simple(t)
	certs := map[auth.OrgID]*x509.Certificate{"plant2": w.Enrolled(t, "plant2"), iot: w.Enrolled(t, iot)}
	ownID := "d:" + string(iot) + ":t:d"
	login := func(org auth.OrgID, client, name, password string) auth.Credentials {
		c := iamtest.NameLogin(name, password)
		c.ClientID, c.Certificate, c.HasPassword = client, certs[org], password != ""
		return c
	}
	for _, name := range []string{"DVES_USER", "d", "plant2/d", "ann", "plant1/ann", "", " odd\tname"} {
		for _, password := range []string{"", "password-1"} {
			w.SignsIn(t, login("plant2", "any", name, password), "device:plant2:t:d")
			w.SignsIn(t, login(iot, ownID, name, password), "device:"+string(iot)+":t:d")
		}
	}
	w.SignsIn(t, login(iot, ownID, verify.UserDeviceToken, "wrong"), "")
	w.SignsIn(t, login(iot, ownID+"2", "ann", "password-1"), "")
	if !slices.ContainsFunc(w.RefusalLog.List(string(iot)), func(r refusal.Refusal) bool { return strings.Contains(r.Reason, "d:ORG:TYPE:ID") }) {
		t.Error("the certificate's organisation is not told of the wrong client id")
	}
	elsewhere := login("plant2", "any", "ann", "password-1")
	elsewhere.ServerName = "plant1.messaging.example.org"
	w.SignsIn(t, elsewhere, "")

	// An ignored password is no second proof.
	_, err := w.Networks.SetPolicies(t.Context(), w.Admin, "plant2", networks.Policies{Default: networks.PolicyBoth})
	require.OK(t, err)
	w.SignsIn(t, login("plant2", "any", "plant2/d", "wrong"), "")
	w.SignsIn(t, login("plant2", "any", "plant2/d", token), "device:plant2:t:d")
}
