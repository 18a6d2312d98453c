package verify_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/ledger"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

func TestNameReachesOneOrganisation(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	require.OK(t, w.Hostnames.GiveServerName(ctx, w.Admin, "plant2", "mqtt.two.example"))
	for _, name := range []string{"ann", "sensor/1", "plant2/ann", "Zähler 1:a"} {
		w.NamedUser(t, "plant1", name, "password-1")
	}
	for _, name := range []string{"ann", "bob", "plant1/ann"} {
		w.NamedUser(t, "plant2", name, "password-2")
	}
	for _, c := range []struct{ host, name, password, want string }{
		{"", "ann", "password-1", "user:plant1:ann"},
		{"", "ann", "password-2", ""},
		{"", "bob", "password-2", ""},
		{"", "plant1/ann", "password-1", "user:plant1:ann"},
		{"", "plant1/ann", "password-2", ""},
		{"", "plant2/ann", "password-2", "user:plant2:ann"},
		{"", "plant2/ann", "password-1", ""},
		{"", "plant1/plant2/ann", "password-1", "user:plant1:plant2/ann"},
		{"", "sensor/1", "password-1", "user:plant1:sensor/1"},
		{"", "Zähler 1:a", "password-1", "user:plant1:Zähler 1:a"},
		{"broker.messaging.example.com", "ann", "password-1", "user:plant1:ann"},
		{"plant2.messaging.example.org", "ann", "password-2", "user:plant2:ann"},
		{"MQTT.two.example", "ann", "password-2", "user:plant2:ann"},
		{"mqtt.two.example", "ann", "password-1", ""},
		{"mqtt.two.example", "plant2/ann", "password-2", "user:plant2:ann"},
		{"mqtt.two.example", "plant1/ann", "password-1", ""},
		{"mqtt.two.example", "plant1/ann", "password-2", "user:plant2:plant1/ann"},
	} {
		login := iamtest.NameLogin(c.name, c.password)
		login.ServerName = c.host
		w.SignsIn(t, login, c.want)
	}
	require.OK(t, w.SCRAM(t, auth.Credentials{ClientID: "any"}, "sensor/1", "password-1"))
	iamtest.WantCode(t, w.SCRAM(t, auth.Credentials{ClientID: "any"}, "ann", "password-2"), errs.Unauthenticated)
	_, shadowed, err := w.Hostnames.DefaultOrg(ctx, w.Admin)
	if err != nil || !slices.Equal(shadowed, []string{"plant2/ann"}) {
		t.Errorf("shadowed: %q, %v", shadowed, err)
	}
	_, err = w.Orgs.CreateOrg(ctx, w.Admin, records.Org{ID: "sensor"})
	iamtest.WantCode(t, err, errs.Conflict)

	require.OK(t, w.Orgs.DeleteOrg(ctx, w.Admin, "plant2"))
	w.SignsIn(t, iamtest.NameLogin("plant2/ann", "password-1"), "") // a retired id stays a prefix
	require.OK(t, w.Orgs.DeleteOrg(ctx, w.Admin, "plant1"))
	if org, _, err := w.Hostnames.DefaultOrg(ctx, w.Admin); err != nil || org != "" {
		t.Errorf("default after deletion: %q, %v", org, err)
	}
}

func TestWatsonBesideDefaultOrganisation(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	org, token := w.Simple(t)
	w.SignsIn(t, iamtest.DeviceLogin(org, "t:d", token), "device:"+string(org)+":t:d")
	app, key := w.NewApplication(t, org)
	w.SignsIn(t, iamtest.ApplicationLogin(app, key), "application:"+string(org)+":"+app.Key)
	w.SignsIn(t, iamtest.NameLogin(string(org)+"/t:d", token.Reveal()), "")
	w.NamedUser(t, "plant1", "ann", "password-1")
	lookalike := iamtest.NameLogin("ann", "password-1")
	lookalike.ClientID = "d:" + string(org) + ":t:d"
	w.SignsIn(t, lookalike, "user:plant1:ann")

	iamtest.WantCode(t, w.Hostnames.SetDefaultOrg(ctx, w.Admin, "nobody"), errs.NotFound)
	w.NewPerson(t, "owner")
	iamtest.WantCode(t, w.Hostnames.SetDefaultOrg(ctx, w.Join(t, "plant2", "owner", rbac.Owner), "plant2"), errs.Denied)
	require.OK(t, w.Hostnames.SetDefaultOrg(ctx, w.Admin, ""))
	w.SignsIn(t, iamtest.NameLogin("ann", "password-1"), "")
	if !slices.Contains(w.Records(t), "server.default-org") {
		t.Error("the change is not audited")
	}
	for _, name := range []string{" a", "a\tb", "a\u200bb", "\xff", strings.Repeat("x", 257)} {
		_, _, err := w.Users.CreateUser(ctx, w.Admin, records.User{Org: "plant1", Name: name})
		iamtest.WantCode(t, err, errs.Invalid)
	}
}

func TestDeviceSignsInByName(t *testing.T) {
	w := iamtest.Plants(t)
	w.NewType(t, "plant1", "meter", records.ClassDevice)
	w.NewType(t, "plant1", "plug", records.ClassDevice)
	_, unknown := w.Verifier.Verify(t.Context(), iamtest.NameLogin("m1", "wrong"))
	token := w.NewDevice(t, records.Device{Org: "plant1", Type: "meter", ID: "m1"}).Reveal()
	if _, known := w.Verifier.Verify(t.Context(), iamtest.NameLogin("m1", "wrong")); errs.Message(known) != errs.Message(unknown) {
		t.Errorf("the answer tells that the device exists: %v, and before: %v", known, unknown)
	}
	for _, name := range []string{"m1", "meter:m1", "plant1/m1", "plant1/meter:m1"} {
		if g := w.SignsIn(t, iamtest.NameLogin(name, token), "device:plant1:meter:m1"); g.Ref().Client != "any" {
			t.Errorf("the session is called %q", g.Ref().Client)
		}
	}
	w.SignsIn(t, iamtest.NameLogin("plant2/m1", token), "")
	w.NewDevice(t, records.Device{Org: "plant1", Type: "plug", ID: "m1"})
	w.SignsIn(t, iamtest.NameLogin("m1", token), "")
	if reason := w.RefusalLog.List("plant1")[0].Reason; !strings.Contains(reason, "use TYPE:ID") {
		t.Errorf("the owner is told: %s", reason)
	}
	w.NamedUser(t, "plant1", "meter:m1", "password-1")
	w.SignsIn(t, iamtest.NameLogin("meter:m1", token), "")
	w.SignsIn(t, iamtest.NameLogin("meter:m1", "password-1"), "user:plant1:meter:m1")
}

// intermediate returns a CA that f has signed.
func intermediate(f *iamtest.Factory) *iamtest.Factory {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(f.T, err)
	f.Serial++
	c := &x509.Certificate{SerialNumber: big.NewInt(f.Serial), Subject: pkix.Name{CommonName: "Line"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, f.Cert, key.Public(), f.Key)
	require.OK(f.T, err)
	c, err = x509.ParseCertificate(der)
	require.OK(f.T, err)
	return &iamtest.Factory{T: f.T, W: f.W, Cert: c, Key: key}
}

func TestCertificateNamesItsHolder(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	f := iamtest.NewFactory(t, w)
	x := f.AddTo("plant2", authorities.ClientAuthority{})
	uri, err := url.Parse("spiffe://plant/7")
	require.OK(t, err)
	cert := f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "plant1/ann", Organization: []string{"Müller, Inc"}},
		DNSNames: []string{"m7.example"}, EmailAddresses: []string{"m7@example.org"}, URIs: []*url.URL{uri}})
	w.NamedUser(t, "plant1", "ann", "password-1")
	login := iamtest.NameLogin("ann", "password-1") // ignored beside the certificate
	login.Certificate = cert
	w.SignsIn(t, login, "")
	var before *auth.Grant
	for identity, name := range map[ca.Identity]string{
		ca.IdentityCommonName: "plant1/ann", ca.IdentityDNS: "m7.example", ca.IdentityEmail: "m7@example.org",
		ca.IdentityURI: "spiffe://plant/7", ca.IdentitySubject: `CN=plant1/ann,O=M\C3\BCller\, Inc`,
	} {
		_, err := w.Authorities.UpdateAuthority(ctx, w.Admin, "plant2", x.ID, authorities.AuthorityChange{Identity: &identity})
		require.OK(t, err)
		if before != nil {
			_, err = w.Verifier.Renew(ctx, before.Ref())
			iamtest.WantCode(t, err, errs.Unauthenticated)
		}
		w.SignsIn(t, login, "")
		w.NamedUser(t, "plant2", name, "password-2")
		before = w.SignsIn(t, login, "user:plant2:"+name)
	}
	login.ServerName = "plant1.messaging.example.org"
	w.SignsIn(t, login, "")

	second, err := w.Authorities.CreateAuthority(ctx, w.Admin, authorities.ClientAuthority{Org: "plant1", Certificate: f.Cert, Active: true})
	require.OK(t, err)
	w.NewPerson(t, "owner")
	_, err = w.Authorities.VouchForAuthority(ctx, w.Join(t, "plant1", "owner", rbac.Owner), "plant1", second.ID)
	iamtest.WantCode(t, err, errs.Denied)
	_, err = w.Authorities.VouchForAuthority(ctx, w.Admin, "plant1", second.ID)
	iamtest.WantCode(t, err, errs.Conflict)
}

func TestCertificateRegistersAndIsRevoked(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	f := iamtest.NewFactory(t, w)
	x := f.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 2})
	line := intermediate(f)
	direct, indirect := f.Named("m1"), line.Named("m2")
	w.SignsIn(t, iamtest.Showing(indirect), "")
	grants := []*auth.Grant{w.SignsIn(t, iamtest.Showing(direct), "user:plant1:m1"), w.SignsIn(t, iamtest.Showing(indirect, line.Cert), "user:plant1:m2")}
	if rules := grants[0].Rules(auth.Publish); len(rules) > 0 {
		t.Errorf("a registered user has rules that its organisation lacks: %v", rules)
	}
	w.SignsIn(t, iamtest.Showing(f.Named("m3")), "") // the limit

	for n, revoked := range []*x509.Certificate{direct, line.Cert} {
		_, err := w.Verifier.Renew(ctx, grants[n].Ref())
		require.OK(t, err)
		f.Revoke(revoked)
		list, err := f.Fetch(ctx, iamtest.FactoryList, 0)
		require.OK(t, err)
		_, err = w.Authorities.UpdateAuthority(ctx, w.Admin, "plant1", x.ID, authorities.AuthorityChange{RevocationList: &list})
		require.OK(t, err)
		_, err = w.Verifier.Renew(ctx, grants[n].Ref())
		iamtest.WantCode(t, err, errs.Unauthenticated)
	}

	// The nearest authority decides, and it names devices in an iot-2 organisation too.
	org, _ := w.Simple(t)
	line.AddTo(org, authorities.ClientAuthority{Identity: ca.IdentityCommonName, Types: []string{"t"}, Most: 1})
	w.SignsIn(t, iamtest.Showing(line.Named("d"), line.Cert), "device:"+string(org)+":t:d")
	w.SignsIn(t, iamtest.Showing(line.Named("new"), line.Cert), "device:"+string(org)+":t:new")
	w.SignsIn(t, iamtest.CertLogin(org, "t:d", line.Named("new")), "")
}

func TestCertificateBesidePassword(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	f, watson := iamtest.NewFactory(t, w), iamtest.NewFactory(t, w)
	f.AddTo("plant1", authorities.ClientAuthority{Identity: ca.IdentityNone})
	w.NamedUser(t, "plant1", "ann", "password-1")
	w.NamedUser(t, "plant2", "ann", "password-2")
	without := w.SignsIn(t, iamtest.NameLogin("ann", "password-1"), "user:plant1:ann")
	require.OK(t, w.Users.SetUserRequiresCertificate(ctx, w.Admin, "plant1", "ann", true))
	_, err := w.Verifier.Renew(ctx, without.Ref())
	iamtest.WantCode(t, err, errs.Denied)
	for _, c := range [][3]string{{"ann", "password-1", "user:plant1:ann"}, {"ann", "wrong", ""}, {"plant2/ann", "password-2", ""}} {
		login := iamtest.NameLogin(c[0], c[1])
		login.Certificate = f.Named("ann")
		w.SignsIn(t, login, c[2])
	}
	alone := iamtest.Showing(f.Named("ann"))
	w.SignsIn(t, alone, "")
	alone.Username, alone.HasUsername = "ann", true
	w.SignsIn(t, alone, "")

	// An authority with the default identity accepts neither intermediates nor plain names.
	watson.AddTo("plant1", authorities.ClientAuthority{})
	w.NewType(t, "plant1", "t", records.ClassDevice)
	w.NewDevice(t, records.Device{Org: "plant1", Type: "t", ID: "d"})
	line := intermediate(watson)
	w.SignsIn(t, iamtest.Showing(watson.Named("d:t:d")), "device:plant1:t:d")
	w.SignsIn(t, iamtest.Showing(line.Named("d:t:d"), line.Cert), "")
	alone.Certificate = watson.Named("ann")
	w.SignsIn(t, alone, "")
}

func TestAnyClientID(t *testing.T) {
	w, ctx := iamtest.Plants(t), t.Context()
	from := time.Now()
	require.OK(t, w.Users.SetOrgRules(ctx, w.Admin, "plant1", []records.Rule{{Action: "publish", Filter: "site/%c/#"}}))
	w.NamedUser(t, "plant1", "ann", "password-1")
	rules := func(client string) int {
		login := iamtest.NameLogin("ann", "password-1")
		login.ClientID = client
		return len(w.SignsIn(t, login, "user:plant1:ann").Rules(auth.Publish))
	}
	if rules("m7") != 0 {
		t.Error("an id that is not assigned has rights")
	}
	require.OK(t, w.Users.SetAnyClient(ctx, w.Admin, "plant1", true))
	if rules("m7") != 1 || rules("#")+rules("+")+rules("a/b") != 0 {
		t.Error("a client id must stand for any one level, and for no more")
	}
	ann := auth.Principal{Org: "plant1", Kind: auth.User, ID: "ann"}
	past, err := w.Ledger.PastRights(ctx, ann, timeset.Period{From: from, Until: time.Now().Add(time.Minute)})
	if err != nil || !slices.ContainsFunc(past, func(r ledger.Right) bool { return r.What == "site/+/#" }) {
		t.Errorf("the ledger has %+v, %v", past, err)
	}
}
