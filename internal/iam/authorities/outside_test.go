package authorities_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func TestOutsideAuthority(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, token := w.Simple(t)
	other, _ := w.Simple(t)
	w.NewType(t, org, "g", records.ClassGateway)
	w.NewDevice(t, records.Device{Org: org, Type: "g", ID: "g"})
	f := iamtest.NewFactory(t, w)
	w.Core().Fetch = f.Fetch
	d := f.Device("d:t:d")
	connects := func(org auth.OrgID, id string, c *x509.Certificate) error {
		_, err := w.Verifier.Verify(ctx, iamtest.CertLogin(org, id, c))
		return err
	}
	iamtest.WantCode(t, connects(org, "t:d", d), errs.Unauthenticated)
	iamtest.WantCode(t, w.Authorities.VerifyOutside(ctx, d), errs.Unauthenticated)

	x, err := w.Authorities.CreateAuthority(ctx, w.Admin, authorities.ClientAuthority{Org: org, Certificate: f.Cert, Active: true})
	iamtest.Check(t, err)
	iamtest.WantCode(t, connects(org, "t:d", d), errs.Unauthenticated) // not proved yet
	iamtest.WantCode(t, w.Authorities.VerifyOutside(ctx, d), errs.Unauthenticated)
	stranger := iamtest.NewFactory(t, w)
	for name, proof := range map[string]*x509.Certificate{
		"another code": f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "x"}}), "another authority": stranger.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}}),
		"ended": f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}, NotAfter: w.Clock.Now().Add(-time.Minute)}),
	} {
		if _, err := w.Authorities.ProveAuthority(ctx, w.Admin, org, x.ID, proof); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("proved by %s: %v", name, err)
		}
	}
	proof := f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}})
	_, err = w.Authorities.ProveAuthority(ctx, w.Admin, other, x.ID, proof)
	iamtest.WantCode(t, err, errs.NotFound)
	_, err = w.Authorities.ProveAuthority(ctx, w.Admin, org, x.ID, proof)
	iamtest.Check(t, err)
	iamtest.Check(t, w.Authorities.VerifyOutside(ctx, d))

	// Names stand in the common name or in an e-mail address; two are none.
	iamtest.Check(t, connects(org, "t:d", d))
	iamtest.Check(t, connects(org, "t:d", f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "Pump 7"}, EmailAddresses: []string{"d:t:d"}})))
	_, err = w.Verifier.Verify(ctx, auth.Credentials{ClientID: "g:" + string(org) + ":g:g", Certificate: f.Device("g:g:g")})
	iamtest.Check(t, err)
	for name, c := range map[string]*x509.Certificate{
		"another device": f.Device("d:t:e"), "a gateway": f.Device("g:t:d"), "nobody": f.Device("t:d"),
		"two":          f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, EmailAddresses: []string{"d:t:e"}}),
		"a server":     f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}),
		"over":         f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, NotAfter: w.Clock.Now().Add(-time.Minute)}),
		"a stranger's": stranger.Device("d:t:d"), "the authority": f.Cert,
	} {
		if err := connects(org, "t:d", c); errs.CodeOf(err) != errs.Unauthenticated {
			t.Errorf("%s: %v", name, err)
		}
	}
	// The same names in another organisation are others, and it cannot take the authority.
	iamtest.WantCode(t, connects(other, "t:d", d), errs.Unauthenticated)
	y, err := w.Authorities.CreateAuthority(ctx, w.Admin, authorities.ClientAuthority{Org: other, Certificate: f.Cert, Active: true})
	iamtest.Check(t, err)
	_, err = w.Authorities.ProveAuthority(ctx, w.Admin, other, y.ID, f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: y.Code}}))
	iamtest.WantCode(t, err, errs.Conflict)
	iamtest.WantCode(t, connects(other, "t:d", d), errs.Unauthenticated)

	// Our own certificates are as good as before, and a copy of one with another key is
	// not, whatever it names.
	iamtest.Check(t, connects(org, "t:d", w.Enrolled(t, org)))
	ours := w.Enrolled(t, other)
	iamtest.Check(t, connects(other, "t:d", ours))
	fake := f.Sign(&x509.Certificate{SerialNumber: ours.SerialNumber, Subject: ours.Subject, URIs: ours.URIs, EmailAddresses: ours.EmailAddresses,
		KeyUsage: ours.KeyUsage, ExtKeyUsage: ours.ExtKeyUsage, BasicConstraintsValid: true})
	iamtest.Check(t, w.Authorities.VerifyOutside(ctx, fake))
	iamtest.WantCode(t, connects(other, "t:d", fake), errs.Unauthenticated)

	// Every policy counts them as certificates.
	both := iamtest.CertLogin(org, "t:d", d)
	both.HasUsername, both.Username, both.HasPassword, both.Password = true, verify.UserDeviceToken, true, token
	for policy, want := range map[string][2]bool{networks.PolicyEither: {true, true}, networks.PolicyCertificate: {true, true}, networks.PolicyToken: {false, true}, networks.PolicyBoth: {false, true}} {
		_, err := w.Networks.SetPolicies(ctx, w.Admin, org, networks.Policies{Default: policy})
		iamtest.Check(t, err)
		_, err = w.Verifier.Verify(ctx, both)
		if got := [2]bool{connects(org, "t:d", d) == nil, err == nil}; got != want {
			t.Errorf("policy %s: certificate, and with token: %v, want %v", policy, got, want)
		}
	}
	_, err = w.Networks.SetPolicies(ctx, w.Admin, org, networks.Policies{Default: networks.PolicyEither})
	iamtest.Check(t, err)

	// What ends the authority ends its connections.
	g, err := w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", d))
	iamtest.Check(t, err)
	no, yes := false, true
	for _, active := range []*bool{&no, &yes} {
		_, err = w.Authorities.UpdateAuthority(ctx, w.Admin, org, x.ID, authorities.AuthorityChange{Active: active})
		iamtest.Check(t, err)
		if _, err = w.Verifier.Renew(ctx, g.Ref()); (err == nil) != *active {
			t.Errorf("active %v: %v", *active, err)
		}
	}
	_, err = w.Locks.CreateLock(ctx, w.Admin, records.Lock{Org: org, Kind: records.LockAuthority, Target: strings.Split(g.Ref().Credential, ":")[2], Reason: "its key leaked"})
	iamtest.Check(t, err)
	_, err = w.Verifier.Renew(ctx, g.Ref())
	iamtest.WantCode(t, err, errs.Denied)
	iamtest.WantCode(t, w.Authorities.DeleteAuthority(ctx, w.Admin, other, x.ID), errs.NotFound)
	iamtest.Check(t, w.Authorities.DeleteAuthority(ctx, w.Admin, org, x.ID))
	iamtest.WantCode(t, connects(org, "t:d", d), errs.Unauthenticated)
	// Now the other one can have it.
	_, err = w.Authorities.ProveAuthority(ctx, w.Admin, other, y.ID, f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: y.Code}}))
	iamtest.Check(t, err)
	iamtest.Check(t, connects(other, "t:d", d))
}

// Their revocation lists are asked for in time; who is on one ends, and without one
// nobody comes in, unless the organisation wants it otherwise.
func TestOutsideLists(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	f := iamtest.NewFactory(t, w)
	w.Core().Fetch = f.Fetch
	var missing []authorities.MissingList
	w.ListMissing = func(m authorities.MissingList) { missing = append(missing, m) }
	x := f.AddTo(org, authorities.ClientAuthority{Name: "Factory"})
	a, b := f.Device("d:t:d"), f.Device("d:t:d")
	f.Down = true
	if _, err := w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", a)); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("without a list: %v", err)
	}
	f.Down = false
	w.Clock.Move(authorities.ListRetry)
	awaitLists(ctx, w)
	ga, err := w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", a))
	iamtest.Check(t, err)
	gb, err := w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", b))
	iamtest.Check(t, err)

	f.Revoke(a)
	rd := w.Core().Feed.Subscribe()
	w.Clock.Move(authorities.ListsFor)
	awaitLists(ctx, w)
	if p := <-rd.C; p.Principal != (auth.Principal{Org: org}) {
		t.Errorf("told %v", p)
	}
	_, err = w.Verifier.Renew(ctx, ga.Ref())
	iamtest.WantCode(t, err, errs.Unauthenticated)
	_, err = w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", a))
	iamtest.WantCode(t, err, errs.Unauthenticated)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.Check(t, err)

	// It goes down, and the last list ends.
	f.Down = true
	w.Clock.Move(2 * authorities.ListsFor)
	awaitLists(ctx, w)
	if len(missing) != 1 || missing[0].Org != org || missing[0].Authority != "Factory" {
		t.Errorf("told of %+v", missing)
	}
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.Check(t, err)
	w.Clock.Move(24 * time.Hour)
	awaitLists(ctx, w)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.WantCode(t, err, errs.Unavailable)
	yes := true
	_, err = w.Authorities.UpdateAuthority(ctx, w.Admin, org, x.ID, authorities.AuthorityChange{Unchecked: &yes})
	iamtest.Check(t, err)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	iamtest.Check(t, err)
	_, err = w.Verifier.Renew(ctx, ga.Ref())
	iamtest.WantCode(t, err, errs.Unauthenticated) // it is known of this one

	// After a restart the stored list is as good as before.
	f.Down = false
	w.Clock.Move(authorities.ListRetry)
	awaitLists(ctx, w)
	f.Down = true
	again := registry.New(registry.Config{DB: w.DB, Ring: w.Ring, Issuer: w.CA, Now: w.Clock.Now, Log: w.Core().Log, Fetch: f.Fetch})
	_, err = again.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", b))
	iamtest.Check(t, err)
	_, err = again.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", a))
	iamtest.WantCode(t, err, errs.Unauthenticated)
}

// An authority makes devices known of the types that it may, and no more than it may.
func TestOutsideProvisioning(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	w.NewType(t, org, "u", records.ClassDevice)
	f := iamtest.NewFactory(t, w)
	w.Core().Fetch = f.Fetch
	f.AddTo(org, authorities.ClientAuthority{Types: []string{"t"}, Most: 2})
	revoked := f.Device("d:t:bad")
	f.Revoke(revoked)
	for _, tt := range []struct {
		id   string
		cert *x509.Certificate
		want errs.Code
	}{
		{"t:bad", revoked, errs.Unauthenticated}, {"u:1", f.Device("d:u:1"), errs.Unauthenticated},
		{"t:1", f.Device("d:t:1"), 0}, {"t:1", f.Device("d:t:1"), 0}, {"t:2", f.Device("d:t:2"), 0}, {"t:3", f.Device("d:t:3"), errs.Denied},
	} {
		_, err := w.Verifier.Verify(ctx, iamtest.CertLogin(org, tt.id, tt.cert))
		if (err == nil) != (tt.want == 0) || err != nil && errs.CodeOf(err) != tt.want {
			t.Errorf("%s: %v", tt.id, err)
		}
	}
	for _, id := range []string{"bad", "3"} {
		if _, err := w.Devices.Device(ctx, w.Admin, org, "t", id); errs.CodeOf(err) != errs.NotFound {
			t.Errorf("device %s is there: %v", id, err)
		}
	}
	w.NewDevice(t, records.Device{Org: org, Type: "t", ID: "3"}) // nothing of the refused one is in the way
}

func TestAuthoritiesRefused(t *testing.T) {
	w := iamtest.NewWorld(t)
	org, _ := w.Simple(t)
	f := iamtest.NewFactory(t, w)
	create := func(c *x509.Certificate, x authorities.ClientAuthority) error {
		x.Org, x.Certificate = org, c
		_, err := w.Authorities.CreateAuthority(t.Context(), w.Admin, x)
		return err
	}
	for name, err := range map[string]error{
		"a device":      create(f.Device("d:t:d"), authorities.ClientAuthority{}),
		"signs nothing": create(f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "x"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCRLSign}), authorities.ClientAuthority{}),
		"types":         create(f.Cert, authorities.ClientAuthority{Types: []string{"a/b"}}),
		"most":          create(f.Cert, authorities.ClientAuthority{Most: -1}),
	} {
		if errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, id := range []string{"invited", "almost"} {
		w.NewPerson(t, id)
	}
	x := f.AddTo(org, authorities.ClientAuthority{})
	almost, no := w.Almost(t, rbac.IssuerWrite), false
	_, created := w.Authorities.CreateAuthority(t.Context(), almost, authorities.ClientAuthority{Org: org, Certificate: f.Cert})
	_, proved := w.Authorities.ProveAuthority(t.Context(), almost, org, x.ID, f.Cert)
	_, updated := w.Authorities.UpdateAuthority(t.Context(), almost, org, x.ID, authorities.AuthorityChange{Active: &no})
	for _, err := range []error{created, proved, updated, w.Authorities.DeleteAuthority(t.Context(), almost, org, x.ID)} {
		iamtest.WantCode(t, err, errs.Denied)
	}
	w.Core().Forget(iam.Effect{Authorities: true})
	w.DB.Fail(iamtest.ErrDisk)
	if _, err := w.Verifier.Verify(t.Context(), iamtest.CertLogin(org, "t:d", f.Device("d:t:d"))); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("with a broken store: %v", err)
	}
	if err := w.Authorities.VerifyOutside(t.Context(), f.Cert); err == nil || !errors.Is(err, iamtest.ErrDisk) {
		t.Errorf("with a broken store: %v", err)
	}
}

// A device that came with a certificate of the organisation's own authority has what a
// policy asks for, as long as that one is good and its authority is in use.
func TestOutsideCompliance(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, _ := w.Simple(t)
	f := iamtest.NewFactory(t, w)
	w.Core().Fetch = f.Fetch
	x := f.AddTo(org, authorities.ClientAuthority{})
	without := func() int64 {
		t.Helper()
		all, err := w.Networks.Compliance(ctx, w.Admin, org, networks.Policies{Default: networks.PolicyCertificate})
		iamtest.Check(t, err)
		list, _, err := w.Networks.NonCompliant(ctx, w.Admin, org, iam.Page{})
		iamtest.Check(t, err)
		if len(all) != 1 || len(list) != int(all[0].Without) {
			t.Errorf("counted %+v, listed %v", all, list)
		}
		return all[0].Without
	}
	_, err := w.Networks.SetPolicies(ctx, w.Admin, org, networks.Policies{Default: networks.PolicyCertificate})
	iamtest.Check(t, err)
	if without() != 1 {
		t.Error("a device that never had a certificate complies")
	}
	short := f.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, NotAfter: w.Clock.Now().Add(time.Hour)})
	for _, c := range []*x509.Certificate{short, f.Device("d:t:d"), short} {
		_, err = w.Verifier.Verify(ctx, iamtest.CertLogin(org, "t:d", c))
		iamtest.Check(t, err)
	}
	if without() != 0 {
		t.Error("it came with a certificate, and lacks one")
	}
	w.Clock.Move(2 * time.Hour) // the longer one counts
	if without() != 0 {
		t.Error("the shorter of two certificates counts")
	}
	no, yes := false, true
	for _, active := range []*bool{&no, &yes} {
		_, err = w.Authorities.UpdateAuthority(ctx, w.Admin, org, x.ID, authorities.AuthorityChange{Active: active})
		iamtest.Check(t, err)
		if (without() == 0) != *active {
			t.Errorf("active %v: %d lack one", *active, without())
		}
	}
	w.Clock.Move(31 * 24 * time.Hour)
	if without() != 1 {
		t.Error("a certificate that has ended counts")
	}
}
