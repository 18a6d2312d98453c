package registry

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A factory is somebody's own certificate authority, which knows nothing of us.
type factory struct {
	t      testing.TB
	w      *world
	cert   *x509.Certificate
	key    *ecdsa.PrivateKey
	serial int64

	mu        sync.Mutex // guards what follows where its responder is asked
	questions int
	unknown   *big.Int

	revoked []x509.RevocationListEntry
	number  int64
	down    bool
}

func newFactory(t testing.TB, w *world) *factory {
	t.Helper()
	f := &factory{t: t, w: w, serial: 1, unknown: new(big.Int)}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	f.key = key
	f.cert = f.sign(&x509.Certificate{Subject: pkix.Name{Organization: []string{"Factory"}, CommonName: tokens.Random(tokens.Letters, 8)}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, NotAfter: w.clock.now().Add(365 * 24 * time.Hour)})
	return f
}

// sign signs a certificate; the first is its own.
func (f *factory) sign(c *x509.Certificate) *x509.Certificate {
	f.t.Helper()
	f.serial++
	if c.SerialNumber == nil {
		c.SerialNumber = big.NewInt(f.serial)
	}
	c.NotBefore = f.w.clock.now().Add(-time.Hour)
	if c.NotAfter.IsZero() {
		c.NotAfter = f.w.clock.now().Add(30 * 24 * time.Hour)
	}
	key, by := f.key, f.cert
	if by == nil {
		by = c
	} else {
		var err error
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		check(f.t, err)
	}
	der, err := x509.CreateCertificate(rand.Reader, c, by, key.Public(), f.key)
	check(f.t, err)
	out, err := x509.ParseCertificate(der)
	check(f.t, err)
	return out
}

const factoryList = "http://factory.example/list.crl"

func (f *factory) device(name string) *x509.Certificate {
	return f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, CRLDistributionPoints: []string{factoryList}})
}

func (f *factory) revoke(c *x509.Certificate) {
	f.revoked = append(f.revoked, x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: f.w.clock.now()})
}

// fetch stands for the network between us and the factory.
func (f *factory) fetch(_ context.Context, url string, _ int64) ([]byte, error) {
	if f.down || url != factoryList {
		return nil, errs.E(errs.Unavailable, "there is no answer")
	}
	f.number++
	now := f.w.clock.now()
	return x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(f.number), ThisUpdate: now, NextUpdate: now.Add(24 * time.Hour),
		RevokedCertificateEntries: f.revoked}, f.cert, f.key)
}

// brings has an organisation bring the factory's authority, and prove it.
func (f *factory) brings(org auth.OrgID, x authorities.ClientAuthority) authorities.ClientAuthority {
	f.t.Helper()
	x.Org, x.Certificate, x.Active = org, f.cert, true
	x, err := f.w.Authorities.CreateAuthority(f.t.Context(), f.w.admin, x)
	check(f.t, err)
	x, err = f.w.Authorities.ProveAuthority(f.t.Context(), f.w.admin, org, x.ID, f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}}))
	check(f.t, err)
	return x
}

func TestOutsideAuthority(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	org, token := w.simple(t)
	other, _ := w.simple(t)
	w.newType(t, org, "g", records.ClassGateway)
	w.newDevice(t, records.Device{Org: org, Type: "g", ID: "g"})
	f := newFactory(t, w)
	w.core.Fetch = f.fetch
	d := f.device("d:t:d")
	connects := func(org auth.OrgID, id string, c *x509.Certificate) error {
		_, err := w.Verifier.Verify(ctx, certLogin(org, id, c))
		return err
	}
	wantCode(t, connects(org, "t:d", d), errs.Unauthenticated)
	wantCode(t, w.Authorities.VerifyOutside(ctx, d), errs.Unauthenticated)

	x, err := w.Authorities.CreateAuthority(ctx, w.admin, authorities.ClientAuthority{Org: org, Certificate: f.cert, Active: true})
	check(t, err)
	wantCode(t, connects(org, "t:d", d), errs.Unauthenticated) // not proved yet
	wantCode(t, w.Authorities.VerifyOutside(ctx, d), errs.Unauthenticated)
	stranger := newFactory(t, w)
	for name, proof := range map[string]*x509.Certificate{
		"another code": f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "x"}}), "another authority": stranger.sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}}),
		"ended": f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}, NotAfter: w.clock.now().Add(-time.Minute)}),
	} {
		if _, err := w.Authorities.ProveAuthority(ctx, w.admin, org, x.ID, proof); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("proved by %s: %v", name, err)
		}
	}
	proof := f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: x.Code}})
	_, err = w.Authorities.ProveAuthority(ctx, w.admin, other, x.ID, proof)
	wantCode(t, err, errs.NotFound)
	_, err = w.Authorities.ProveAuthority(ctx, w.admin, org, x.ID, proof)
	check(t, err)
	check(t, w.Authorities.VerifyOutside(ctx, d))

	// Names stand in the common name or in an e-mail address; two are none.
	check(t, connects(org, "t:d", d))
	check(t, connects(org, "t:d", f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "Pump 7"}, EmailAddresses: []string{"d:t:d"}})))
	_, err = w.Verifier.Verify(ctx, auth.Credentials{ClientID: "g:" + string(org) + ":g:g", Certificate: f.device("g:g:g")})
	check(t, err)
	for name, c := range map[string]*x509.Certificate{
		"another device": f.device("d:t:e"), "a gateway": f.device("g:t:d"), "nobody": f.device("t:d"),
		"two":          f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, EmailAddresses: []string{"d:t:e"}}),
		"a server":     f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}),
		"over":         f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, NotAfter: w.clock.now().Add(-time.Minute)}),
		"a stranger's": stranger.device("d:t:d"), "the authority": f.cert,
	} {
		if err := connects(org, "t:d", c); errs.CodeOf(err) != errs.Unauthenticated {
			t.Errorf("%s: %v", name, err)
		}
	}
	// The same names in another organisation are others, and it cannot take the authority.
	wantCode(t, connects(other, "t:d", d), errs.Unauthenticated)
	y, err := w.Authorities.CreateAuthority(ctx, w.admin, authorities.ClientAuthority{Org: other, Certificate: f.cert, Active: true})
	check(t, err)
	_, err = w.Authorities.ProveAuthority(ctx, w.admin, other, y.ID, f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: y.Code}}))
	wantCode(t, err, errs.Conflict)
	wantCode(t, connects(other, "t:d", d), errs.Unauthenticated)

	// Our own certificates are as good as before, and a copy of one with another key is
	// not, whatever it names.
	check(t, connects(org, "t:d", w.enrolled(t, org)))
	ours := w.enrolled(t, other)
	check(t, connects(other, "t:d", ours))
	fake := f.sign(&x509.Certificate{SerialNumber: ours.SerialNumber, Subject: ours.Subject, URIs: ours.URIs, EmailAddresses: ours.EmailAddresses,
		KeyUsage: ours.KeyUsage, ExtKeyUsage: ours.ExtKeyUsage, BasicConstraintsValid: true})
	check(t, w.Authorities.VerifyOutside(ctx, fake))
	wantCode(t, connects(other, "t:d", fake), errs.Unauthenticated)

	// Every policy counts them as certificates.
	both := certLogin(org, "t:d", d)
	both.HasUsername, both.Username, both.HasPassword, both.Password = true, verify.UserDeviceToken, true, token
	for policy, want := range map[string][2]bool{networks.PolicyEither: {true, true}, networks.PolicyCertificate: {true, true}, networks.PolicyToken: {false, true}, networks.PolicyBoth: {false, true}} {
		_, err := w.Networks.SetPolicies(ctx, w.admin, org, networks.Policies{Default: policy})
		check(t, err)
		_, err = w.Verifier.Verify(ctx, both)
		if got := [2]bool{connects(org, "t:d", d) == nil, err == nil}; got != want {
			t.Errorf("policy %s: certificate, and with token: %v, want %v", policy, got, want)
		}
	}
	_, err = w.Networks.SetPolicies(ctx, w.admin, org, networks.Policies{Default: networks.PolicyEither})
	check(t, err)

	// What ends the authority ends its connections.
	g, err := w.Verifier.Verify(ctx, certLogin(org, "t:d", d))
	check(t, err)
	no, yes := false, true
	for _, active := range []*bool{&no, &yes} {
		_, err = w.Authorities.UpdateAuthority(ctx, w.admin, org, x.ID, authorities.AuthorityChange{Active: active})
		check(t, err)
		if _, err = w.Verifier.Renew(ctx, g.Ref()); (err == nil) != *active {
			t.Errorf("active %v: %v", *active, err)
		}
	}
	_, err = w.Locks.CreateLock(ctx, w.admin, records.Lock{Org: org, Kind: records.LockAuthority, Target: strings.Split(g.Ref().Credential, ":")[2], Reason: "its key leaked"})
	check(t, err)
	_, err = w.Verifier.Renew(ctx, g.Ref())
	wantCode(t, err, errs.Denied)
	wantCode(t, w.Authorities.DeleteAuthority(ctx, w.admin, other, x.ID), errs.NotFound)
	check(t, w.Authorities.DeleteAuthority(ctx, w.admin, org, x.ID))
	wantCode(t, connects(org, "t:d", d), errs.Unauthenticated)
	// Now the other one can have it.
	_, err = w.Authorities.ProveAuthority(ctx, w.admin, other, y.ID, f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: y.Code}}))
	check(t, err)
	check(t, connects(other, "t:d", d))
}

// Their revocation lists are asked for in time; who is on one ends, and without one
// nobody comes in, unless the organisation wants it otherwise.
func TestOutsideLists(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	org, _ := w.simple(t)
	f := newFactory(t, w)
	w.core.Fetch = f.fetch
	var missing []authorities.MissingList
	w.listMissing = func(m authorities.MissingList) { missing = append(missing, m) }
	x := f.brings(org, authorities.ClientAuthority{Name: "Factory"})
	a, b := f.device("d:t:d"), f.device("d:t:d")
	f.down = true
	if _, err := w.Verifier.Verify(ctx, certLogin(org, "t:d", a)); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("without a list: %v", err)
	}
	f.down = false
	w.clock.move(authorities.ListRetry)
	w.awaitLists(ctx)
	ga, err := w.Verifier.Verify(ctx, certLogin(org, "t:d", a))
	check(t, err)
	gb, err := w.Verifier.Verify(ctx, certLogin(org, "t:d", b))
	check(t, err)

	f.revoke(a)
	rd := w.core.Feed.Subscribe()
	w.clock.move(authorities.ListsFor)
	w.awaitLists(ctx)
	if p := <-rd.C; p.Principal != (auth.Principal{Org: org}) {
		t.Errorf("told %v", p)
	}
	_, err = w.Verifier.Renew(ctx, ga.Ref())
	wantCode(t, err, errs.Unauthenticated)
	_, err = w.Verifier.Verify(ctx, certLogin(org, "t:d", a))
	wantCode(t, err, errs.Unauthenticated)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	check(t, err)

	// It goes down, and the last list ends.
	f.down = true
	w.clock.move(2 * authorities.ListsFor)
	w.awaitLists(ctx)
	if len(missing) != 1 || missing[0].Org != org || missing[0].Authority != "Factory" {
		t.Errorf("told of %+v", missing)
	}
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	check(t, err)
	w.clock.move(24 * time.Hour)
	w.awaitLists(ctx)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	wantCode(t, err, errs.Unavailable)
	yes := true
	_, err = w.Authorities.UpdateAuthority(ctx, w.admin, org, x.ID, authorities.AuthorityChange{Unchecked: &yes})
	check(t, err)
	_, err = w.Verifier.Renew(ctx, gb.Ref())
	check(t, err)
	_, err = w.Verifier.Renew(ctx, ga.Ref())
	wantCode(t, err, errs.Unauthenticated) // it is known of this one

	// After a restart the stored list is as good as before.
	f.down = false
	w.clock.move(authorities.ListRetry)
	w.awaitLists(ctx)
	f.down = true
	again := New(Config{DB: w.db, Ring: w.ring, Issuer: w.ca, Now: w.clock.now, Log: w.Registry.core.Log, Fetch: f.fetch})
	_, err = again.Verifier.Verify(ctx, certLogin(org, "t:d", b))
	check(t, err)
	_, err = again.Verifier.Verify(ctx, certLogin(org, "t:d", a))
	wantCode(t, err, errs.Unauthenticated)
}

// An authority makes devices known of the types that it may, and no more than it may.
func TestOutsideProvisioning(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	org, _ := w.simple(t)
	w.newType(t, org, "u", records.ClassDevice)
	f := newFactory(t, w)
	w.core.Fetch = f.fetch
	f.brings(org, authorities.ClientAuthority{Types: []string{"t"}, Most: 2})
	revoked := f.device("d:t:bad")
	f.revoke(revoked)
	for _, tt := range []struct {
		id   string
		cert *x509.Certificate
		want errs.Code
	}{
		{"t:bad", revoked, errs.Unauthenticated}, {"u:1", f.device("d:u:1"), errs.Unauthenticated},
		{"t:1", f.device("d:t:1"), 0}, {"t:1", f.device("d:t:1"), 0}, {"t:2", f.device("d:t:2"), 0}, {"t:3", f.device("d:t:3"), errs.Denied},
	} {
		_, err := w.Verifier.Verify(ctx, certLogin(org, tt.id, tt.cert))
		if (err == nil) != (tt.want == 0) || err != nil && errs.CodeOf(err) != tt.want {
			t.Errorf("%s: %v", tt.id, err)
		}
	}
	for _, id := range []string{"bad", "3"} {
		if _, err := w.Devices.Device(ctx, w.admin, org, "t", id); errs.CodeOf(err) != errs.NotFound {
			t.Errorf("device %s is there: %v", id, err)
		}
	}
	w.newDevice(t, records.Device{Org: org, Type: "t", ID: "3"}) // nothing of the refused one is in the way
}

func TestAuthoritiesRefused(t *testing.T) {
	w := newWorld(t)
	org, _ := w.simple(t)
	f := newFactory(t, w)
	create := func(c *x509.Certificate, x authorities.ClientAuthority) error {
		x.Org, x.Certificate = org, c
		_, err := w.Authorities.CreateAuthority(t.Context(), w.admin, x)
		return err
	}
	for name, err := range map[string]error{
		"a device":      create(f.device("d:t:d"), authorities.ClientAuthority{}),
		"signs nothing": create(f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "x"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCRLSign}), authorities.ClientAuthority{}),
		"types":         create(f.cert, authorities.ClientAuthority{Types: []string{"a/b"}}),
		"most":          create(f.cert, authorities.ClientAuthority{Most: -1}),
	} {
		if errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, id := range []string{"invited", "almost"} {
		w.newPerson(t, id)
	}
	x := f.brings(org, authorities.ClientAuthority{})
	almost, no := w.almost(t, rbac.IssuerWrite), false
	_, created := w.Authorities.CreateAuthority(t.Context(), almost, authorities.ClientAuthority{Org: org, Certificate: f.cert})
	_, proved := w.Authorities.ProveAuthority(t.Context(), almost, org, x.ID, f.cert)
	_, updated := w.Authorities.UpdateAuthority(t.Context(), almost, org, x.ID, authorities.AuthorityChange{Active: &no})
	for _, err := range []error{created, proved, updated, w.Authorities.DeleteAuthority(t.Context(), almost, org, x.ID)} {
		wantCode(t, err, errs.Denied)
	}
	w.core.Forget(iam.Effect{Authorities: true})
	w.db.fail(errDisk)
	if _, err := w.Verifier.Verify(t.Context(), certLogin(org, "t:d", f.device("d:t:d"))); errs.CodeOf(err) != errs.Unavailable {
		t.Errorf("with a broken store: %v", err)
	}
	if err := w.Authorities.VerifyOutside(t.Context(), f.cert); err == nil || !errors.Is(err, errDisk) {
		t.Errorf("with a broken store: %v", err)
	}
}

// A device that came with a certificate of the organisation's own authority has what a
// policy asks for, as long as that one is good and its authority is in use.
func TestOutsideCompliance(t *testing.T) {
	w := newWorld(t)
	ctx := t.Context()
	org, _ := w.simple(t)
	f := newFactory(t, w)
	w.core.Fetch = f.fetch
	x := f.brings(org, authorities.ClientAuthority{})
	without := func() int64 {
		t.Helper()
		all, err := w.Networks.Compliance(ctx, w.admin, org, networks.Policies{Default: networks.PolicyCertificate})
		check(t, err)
		list, _, err := w.Networks.NonCompliant(ctx, w.admin, org, iam.Page{})
		check(t, err)
		if len(all) != 1 || len(list) != int(all[0].Without) {
			t.Errorf("counted %+v, listed %v", all, list)
		}
		return all[0].Without
	}
	_, err := w.Networks.SetPolicies(ctx, w.admin, org, networks.Policies{Default: networks.PolicyCertificate})
	check(t, err)
	if without() != 1 {
		t.Error("a device that never had a certificate complies")
	}
	short := f.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "d:t:d"}, NotAfter: w.clock.now().Add(time.Hour)})
	for _, c := range []*x509.Certificate{short, f.device("d:t:d"), short} {
		_, err = w.Verifier.Verify(ctx, certLogin(org, "t:d", c))
		check(t, err)
	}
	if without() != 0 {
		t.Error("it came with a certificate, and lacks one")
	}
	w.clock.move(2 * time.Hour) // the longer one counts
	if without() != 0 {
		t.Error("the shorter of two certificates counts")
	}
	no, yes := false, true
	for _, active := range []*bool{&no, &yes} {
		_, err = w.Authorities.UpdateAuthority(ctx, w.admin, org, x.ID, authorities.AuthorityChange{Active: active})
		check(t, err)
		if (without() == 0) != *active {
			t.Errorf("active %v: %d lack one", *active, without())
		}
	}
	w.clock.move(31 * 24 * time.Hour)
	if without() != 1 {
		t.Error("a certificate that has ended counts")
	}
}
