package credentials_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// tokenHolders are one of each kind that has a token, and how it logs in.
func tokenHolders(s *iamtest.Scene) map[auth.Principal]func(secret.String) auth.Credentials {
	return map[auth.Principal]func(secret.String) auth.Credentials{
		{Org: s.IoT, Kind: auth.Device, ID: "t:d"}: func(x secret.String) auth.Credentials { return iamtest.DeviceLogin(s.IoT, "t:d", x) },
		{Org: s.IoT, Kind: auth.Gateway, ID: "g:g"}: func(x secret.String) auth.Credentials {
			return iamtest.Login("g:"+string(s.IoT)+":g:g", verify.UserDeviceToken, x)
		},
		s.Application.Principal():                  func(x secret.String) auth.Credentials { return iamtest.ApplicationLogin(s.Application, x) },
		{Org: s.Plain, Kind: auth.User, ID: "ann"}: func(x secret.String) auth.Credentials { return iamtest.Login("x", string(s.Plain)+"/ann", x) },
	}
}

// Both tokens are good during an overlap, and never more than two; each ends in
// every way in which it can.
func TestTwoTokens(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	for who, in := range tokenHolders(s) {
		rotate := func(x credentials.Rotation) secret.String {
			t.Helper()
			token, err := s.Credentials.RotateToken(ctx, s.Admin, who, x)
			iamtest.Check(t, err)
			return token
		}
		let := func(token secret.String, want bool) *auth.Grant {
			t.Helper()
			g, err := s.Verifier.Verify(ctx, in(token))
			if (err == nil) != want {
				t.Fatalf("%v: let in %v, want %v: %v", who.Kind, err == nil, want, err)
			}
			return g
		}
		renewed := func(g *auth.Grant, want bool) *auth.Grant {
			t.Helper()
			g, err := s.Verifier.Renew(ctx, g.Ref())
			if (err == nil) != want {
				t.Fatalf("%v: renewed %v, want %v: %v", who.Kind, err == nil, want, err)
			}
			return g
		}
		first := rotate(credentials.Rotation{})
		before := let(first, true)
		begun := s.Core().Now()
		second := rotate(credentials.Rotation{Overlap: time.Hour})
		let(second, true)
		let(first, true)
		old := renewed(before, true)
		if end := old.Ref().Expires; end.Before(begun.Add(time.Hour)) || end.After(s.Core().Now().Add(time.Hour)) {
			t.Errorf("%v: what came in with the old token ends %v", who.Kind, end)
		}
		_, err := s.Credentials.RotateToken(ctx, s.Admin, who, credentials.Rotation{Overlap: time.Hour})
		iamtest.WantCode(t, err, errs.Conflict)
		s.Clock.Move(time.Hour + time.Second)
		let(first, false)
		renewed(old, false)
		fresh := let(second, true)
		if !fresh.Ref().Expires.IsZero() {
			t.Errorf("%v: a token without an end ends %v", who.Kind, fresh.Ref().Expires)
		}
		// The old one is retired.
		third := rotate(credentials.Rotation{Overlap: credentials.MaxOverlap})
		renewed(fresh, true)
		iamtest.Check(t, s.Credentials.RetireToken(ctx, s.Admin, who))
		let(second, false)
		renewed(fresh, false)
		let(third, true)
		iamtest.WantCode(t, s.Credentials.RetireToken(ctx, s.Admin, who), errs.Conflict)
		// In an emergency both go at once.
		fourth := rotate(credentials.Rotation{Overlap: time.Hour})
		fifth := rotate(credentials.Rotation{})
		let(third, false)
		let(fourth, false)
		last := let(fifth, true)
		// The token itself ends.
		iamtest.Check(t, s.Credentials.SetTokenExpiry(ctx, s.Admin, who, s.Core().Now().Add(time.Hour)))
		last = renewed(last, true)
		if last.Ref().Expires.IsZero() {
			t.Errorf("%v: what came in with the token does not end with it", who.Kind)
		}
		iamtest.Check(t, s.Credentials.SetTokenExpiry(ctx, s.Admin, who, s.Core().Now().Add(2*time.Hour)))
		last = renewed(last, true)
		s.Clock.Move(time.Hour + time.Second)
		last = renewed(last, true) // it lives longer than it was to
		s.Clock.Move(time.Hour)
		let(fifth, false)
		renewed(last, false)
		iamtest.Check(t, s.Credentials.SetTokenExpiry(ctx, s.Admin, who, time.Time{}))
		let(fifth, true)
		// What follows a token with an end lives as long, unless told otherwise.
		rotate(credentials.Rotation{Expires: s.Core().Now().Add(time.Hour)})
		s.Clock.Move(30 * time.Minute)
		sixth := rotate(credentials.Rotation{})
		if left := let(sixth, true).Ref().Expires.Sub(s.Core().Now()); left < 59*time.Minute || left > time.Hour {
			t.Errorf("%v: it lives for %v", who.Kind, left)
		}
		// An overlap does not lengthen the life of the old token.
		rotate(credentials.Rotation{Overlap: credentials.MaxOverlap, Forever: true})
		s.Clock.Move(time.Hour)
		let(sixth, false)
		if at, err := s.Verifier.Verify(ctx, in(rotate(credentials.Rotation{}))); err != nil || !at.Ref().Expires.IsZero() {
			t.Errorf("%v: %v %v", who.Kind, at, err)
		}
	}
	for name, x := range map[string]credentials.Rotation{"long": {Overlap: credentials.MaxOverlap + 1}, "negative": {Overlap: -1}, "past": {Expires: s.Core().Now()},
		"both": {Expires: s.Core().Now().Add(time.Hour), Forever: true}} {
		if _, err := s.Credentials.RotateToken(ctx, s.Admin, s.Application.Principal(), x); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	iamtest.WantCode(t, s.Credentials.SetTokenExpiry(ctx, s.Admin, s.Application.Principal(), s.Core().Now()), errs.Invalid)
	iamtest.WantCode(t, s.Credentials.RetireToken(ctx, s.Admin, auth.Principal{Org: s.IoT, Kind: auth.Person, ID: s.Person}), errs.Invalid)
}

func TestTwoTokensElsewhere(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	who := auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}
	second, err := s.Credentials.RotateToken(ctx, s.Admin, who, credentials.Rotation{Overlap: time.Hour})
	iamtest.Check(t, err)
	device := auth.Credentials{ClientID: "d:" + string(s.IoT) + ":t:d"}
	for name, token := range map[string]secret.String{"old": s.Device, "new": second} {
		if err := s.SCRAM(t, device, verify.UserDeviceToken, token.Reveal()); err != nil {
			t.Errorf("SCRAM with the %s token: %v", name, err)
		}
	}
	iamtest.WantCode(t, s.SCRAM(t, device, verify.UserDeviceToken, "x"), errs.Unauthenticated)
	// At the API, an API key's token ends, too.
	key := s.Application.Principal()
	iamtest.Check(t, s.Credentials.SetTokenExpiry(ctx, s.Admin, key, s.Core().Now().Add(time.Hour)))
	_, err = s.Verifier.ApplicationActor(ctx, key.ID, s.ApplicationToken, "192.0.2.9:1")
	iamtest.Check(t, err)
	s.Clock.Move(time.Hour + time.Minute)
	_, err = s.Verifier.ApplicationActor(ctx, key.ID, s.ApplicationToken, "192.0.2.9:1")
	iamtest.WantCode(t, err, errs.Unauthenticated)
	iamtest.WantCode(t, s.SCRAM(t, device, verify.UserDeviceToken, s.Device.Reveal()), errs.Unauthenticated)
	iamtest.Check(t, s.SCRAM(t, device, verify.UserDeviceToken, second.Reveal()))
	// A password that was imported and never used is no token to keep.
	_, err = s.Users.ImportUser(ctx, s.Admin, records.User{Org: s.Plain, Name: "bob"}, secret.New("$2a$10$N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy"))
	iamtest.Check(t, err)
	bob := auth.Principal{Org: s.Plain, Kind: auth.User, ID: "bob"}
	_, err = s.Credentials.RotateToken(ctx, s.Admin, bob, credentials.Rotation{Overlap: time.Hour})
	iamtest.WantCode(t, err, errs.Conflict)
	_, err = s.Credentials.RotateToken(ctx, s.Admin, bob, credentials.Rotation{})
	iamtest.Check(t, err)
}

// holdersOf reads a whole report, page by page.
func report(t *testing.T, w *iamtest.World, a iam.Actor, org auth.OrgID, f credentials.CredentialFilter, limit int) (names []string, all []credentials.Credential) {
	t.Helper()
	p := iam.Page{Limit: limit}
	for range 100 {
		page, next, err := w.Credentials.Credentials(t.Context(), a, org, f, p)
		iamtest.Check(t, err)
		if len(page) > limit {
			t.Fatalf("a page of %d has %d", limit, len(page))
		}
		for _, c := range page {
			names, all = append(names, c.Holder.ID), append(all, c)
		}
		if p.After = next; next == "" {
			return names, all
		}
	}
	t.Fatal("the report has no end")
	return nil, nil
}

// When tokens were used is not written at a connect, survives a store that fails
// and a restart, and is gone with its holder.
func TestLastUse(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	in := iamtest.DeviceLogin(s.IoT, "t:d", s.Device)
	_, err := s.Verifier.Verify(ctx, in)
	iamtest.Check(t, err)
	_, err = s.Verifier.Verify(ctx, iamtest.CertLogin(s.IoT, "t:d", s.Certificate))
	iamtest.Check(t, err)
	_, err = s.Verifier.ApplicationActor(ctx, s.Application.Key, s.ApplicationToken, "192.0.2.9:1234")
	iamtest.Check(t, err)
	_, err = s.Verifier.Verify(ctx, iamtest.DeviceLogin(s.IoT, "t:d", tokens.NewToken()))
	iamtest.WantCode(t, err, errs.Unauthenticated)
	if n := s.Count(t, "credential_use"); n != 0 {
		t.Fatalf("%d uses were written at the connect", n)
	}
	s.DB.Fail(iamtest.ErrDisk)
	if err := s.Credentials.StoreUses(ctx); err == nil {
		t.Fatal("a failing store stores")
	}
	s.DB.Fail(nil)
	iamtest.Check(t, s.Credentials.StoreUses(ctx))
	if n := s.Count(t, "credential_use"); n != 3 {
		t.Fatalf("%d uses are stored, want those of a token, a certificate and an API key", n)
	}
	s.Registry = registry.New(registry.Config{DB: s.DB, Ring: s.Ring, Issuer: s.CA, Now: s.Clock.Now, Log: s.Core().Log}) // a restart
	who := auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}
	second, err := s.Credentials.RotateToken(ctx, s.Admin, who, credentials.Rotation{Overlap: time.Hour})
	iamtest.Check(t, err)
	_, all := report(t, s.World, s.System(), s.IoT, credentials.CredentialFilter{Two: true}, 10)
	if len(all) != 1 || all[0].Holder != who || !all[0].Last.At.IsZero() || all[0].LastBefore.At.IsZero() || all[0].LastWithout.At.IsZero() || all[0].Before.IsZero() {
		t.Fatalf("%+v", all)
	}
	s.Clock.Move(time.Minute)
	_, err = s.Verifier.Verify(ctx, iamtest.DeviceLogin(s.IoT, "t:d", second))
	iamtest.Check(t, err)
	_, again := report(t, s.World, s.System(), s.IoT, credentials.CredentialFilter{Two: true}, 10)
	if !again[0].Last.At.After(again[0].LastBefore.At) || !again[0].LastBefore.At.Equal(all[0].LastBefore.At) {
		t.Errorf("%+v", again)
	}
	_, keys := report(t, s.World, s.System(), s.IoT, credentials.CredentialFilter{Kind: auth.Application}, 10)
	if len(keys) != 1 || keys[0].Last.Address != "192.0.2.9" || keys[0].Name != "app" {
		t.Errorf("%+v", keys)
	}
	// Rows of tokens that are no more go; a deleted holder leaves none behind.
	_, err = s.Credentials.RotateToken(ctx, s.Admin, who, credentials.Rotation{})
	iamtest.Check(t, err)
	_, err = s.Verifier.Verify(ctx, iamtest.CertLogin(s.IoT, "t:d", s.Certificate))
	iamtest.Check(t, err)
	iamtest.Check(t, s.Devices.DeleteDevice(ctx, s.Admin, s.IoT, "t", "d"))
	iamtest.Check(t, s.Applications.DeleteApplication(ctx, s.Admin, s.IoT, s.Application.Key))
	iamtest.Check(t, s.Credentials.StoreUses(ctx))
	if n := s.Count(t, "credential_use"); n != 0 {
		t.Errorf("%d uses are left", n)
	}
}

// Many uses are stored in transactions of a bounded size.
func TestManyUses(t *testing.T) {
	w := iamtest.NewWorld(t)
	org := w.NewOrg(t, records.ProfileIoT2)
	w.NewType(t, org, "t", records.ClassDevice)
	const n = credentials.UsesAtOnce*2 + 10
	iamtest.Check(t, w.DB.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		const q = `INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at) VALUES ($1, 't', $2, $2, 'Device', $3, 1, 1)`
		for i := range n {
			if _, err := tx.ExecContext(t.Context(), q, org, fmt.Sprintf("d%05d", i), []byte{1}); err != nil {
				return err
			}
		}
		return nil
	}))
	for i := range n {
		id := fmt.Sprintf("d%05d", i)
		w.Uses().Note(&access.Account{Principal: auth.Principal{Org: org, Kind: auth.Device, ID: "t:" + id}, UID: id}, 1, w.Core().Now(), "192.0.2.1")
	}
	w.Uses().Note(&access.Account{Principal: auth.Principal{Org: "gone00", Kind: auth.Device, ID: "t:x"}, UID: "x"}, 1, w.Core().Now(), "")
	iamtest.Check(t, w.Credentials.StoreUses(t.Context()))
	if got := w.Count(t, "credential_use"); got != n {
		t.Errorf("%d uses are stored of %d", got, n)
	}
	names, all := report(t, w, w.System(), org, credentials.CredentialFilter{}, 1000)
	if len(names) != n || names[0] != "t:d00000" || names[n-1] != fmt.Sprintf("t:d%05d", n-1) || all[7].Last.Address != "192.0.2.1" {
		t.Errorf("%d in the report", len(names))
	}
}

func TestCredentialReport(t *testing.T) {
	h := iamtest.NewScene(t)
	ctx := t.Context()
	all, _ := report(t, h.World, h.System(), h.IoT, credentials.CredentialFilter{}, 1000)
	for _, limit := range []int{1, 2} {
		if got, _ := report(t, h.World, h.System(), h.IoT, credentials.CredentialFilter{}, limit); strings.Join(got, " ") != strings.Join(all, " ") {
			t.Errorf("by %d: %q, want %q", limit, got, all)
		}
	}
	h.Clock.Move(48 * time.Hour)
	_, _, err := h.Applications.CreateApplication(ctx, h.Admin, records.Application{Org: h.IoT, Name: "new"})
	iamtest.Check(t, err)
	count := func(f credentials.CredentialFilter) int {
		got, _ := report(t, h.World, h.System(), h.IoT, f, 3)
		return len(got)
	}
	if n := count(credentials.CredentialFilter{OlderThan: 24 * time.Hour}); n != len(all) {
		t.Errorf("%d are older than a day, want %d", n, len(all))
	}
	if n := count(credentials.CredentialFilter{OlderThan: 24 * time.Hour, Kind: auth.Gateway}); n != 1 {
		t.Errorf("%d gateways", n)
	}
	if n := count(credentials.CredentialFilter{Never: true}); n != len(all)+1 {
		t.Errorf("%d were never used", n)
	}
	if n := count(credentials.CredentialFilter{Unused: 24 * time.Hour}); n != len(all) {
		t.Errorf("%d are unused for a day", n)
	}
	who := auth.Principal{Org: h.IoT, Kind: auth.Device, ID: all[0]}
	iamtest.Check(t, h.Credentials.SetTokenExpiry(ctx, h.Admin, who, h.Core().Now().Add(time.Hour)))
	if n := count(credentials.CredentialFilter{Ending: 2 * time.Hour}); n != 1 {
		t.Errorf("%d end within two hours", n)
	}
	if n := count(credentials.CredentialFilter{Ending: time.Minute}); n != 0 {
		t.Errorf("%d end within a minute", n)
	}
	for name, x := range map[string]struct {
		f credentials.CredentialFilter
		p iam.Page
	}{"kind": {credentials.CredentialFilter{Kind: auth.Person}, iam.Page{}}, "negative": {credentials.CredentialFilter{Unused: -1}, iam.Page{}},
		"cursor": {p: iam.Page{After: "x"}}, "source": {p: iam.Page{After: iam.Cursor("credential", "9", "", "")}}, "size": {p: iam.Page{Limit: 1001}}} {
		if _, _, err := h.Credentials.Credentials(ctx, h.System(), h.IoT, x.f, x.p); errs.CodeOf(err) != errs.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
	h.NewPerson(t, "almost")
	// Who may not, and whose rights are for some devices only, see nothing.
	_, _, err = h.Credentials.Credentials(ctx, h.Almost(t, rbac.CredentialRead), h.IoT, credentials.CredentialFilter{}, iam.Page{})
	iamtest.WantCode(t, err, errs.Denied)
	_, err = h.Devices.CreateGroup(ctx, h.Admin, records.Group{Org: h.IoT, ID: "some"})
	iamtest.Check(t, err)
	p, _, err := h.Applications.CreateApplication(ctx, h.Admin, records.Application{Org: h.IoT, Role: rbac.Owner, Limited: true, Groups: []string{"some"}})
	iamtest.Check(t, err)
	_, _, err = h.Credentials.Credentials(ctx, iam.Actor{Principal: p.Principal()}, h.IoT, credentials.CredentialFilter{}, iam.Page{})
	iamtest.WantCode(t, err, errs.Denied)
	_, _, err = h.Credentials.Credentials(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "stranger"}}, h.IoT, credentials.CredentialFilter{}, iam.Page{})
	iamtest.WantCode(t, err, errs.NotFound)
}
