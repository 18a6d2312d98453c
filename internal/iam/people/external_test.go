package people_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func corp(s *iamtest.Scene) people.SignInProvider {
	return people.SignInProvider{Org: s.IoT, Name: "corp", Issuer: "https://id.example.com", ClientID: "keepmq",
		Roles: []people.GroupRole{{Group: "admins", Role: rbac.Manager}, {Group: "engineers", Role: rbac.Reader}}, SecondFactor: []string{"mfa"}}
}

func putProvider(t *testing.T, s *iamtest.Scene, p people.SignInProvider) people.SignInProvider {
	t.Helper()
	_, err := s.People.PutSignInProvider(t.Context(), s.Admin, p, secret.New("client secret"))
	iamtest.Check(t, err)
	p, key, err := s.People.SignInThrough(t.Context(), p.Org, p.Name)
	if iamtest.Check(t, err); key.Reveal() != "client secret" {
		t.Errorf("the secret is %q", key.Reveal())
	}
	return p
}

// What somebody may do follows from their groups, at every sign-in, and holds in
// sessions that came from the provider, in its organisation.
func TestSignInExternal(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	p := putProvider(t, s, corp(s))
	in := func(x people.External) (secret.String, iam.Actor, error) {
		return s.People.SignInExternal(ctx, p, x, "198.51.100.7", "Test")
	}
	may := func(a iam.Actor, org auth.OrgID, need rbac.Permission) error {
		return s.Guard().May(ctx, a, org, need, rbac.SomeDevices)
	}
	token, _, err := in(people.External{Subject: "1", Name: "Ann", Groups: []string{"engineers", "admins"}})
	iamtest.Check(t, err)
	a, err := s.People.Session(ctx, token, "198.51.100.7")
	iamtest.Check(t, err)
	if a.Within != s.IoT || a.Verified || a.Admin {
		t.Errorf("%+v", a)
	}
	iamtest.Check(t, may(a, s.IoT, rbac.MemberWrite)) // admins stand first
	iamtest.WantCode(t, may(a, s.Twin, rbac.DeviceRead), errs.NotFound)
	key, keyToken, err := s.Applications.CreateApplication(ctx, a, records.Application{Org: s.IoT, Role: rbac.Application})
	iamtest.Check(t, err)
	client := iamtest.Login("a:"+string(s.IoT)+":x", key.Key, keyToken)
	iamtest.Check(t, iamtest.Second(s.Verifier.Verify(ctx, client)))

	// The same person in another organisation, which invited them: not in this session.
	s.Join(t, s.Twin, a.Principal.ID, rbac.Manager)
	iamtest.WantCode(t, may(a, s.Twin, rbac.DeviceRead), errs.NotFound)
	// And by another way of signing in, not in this organisation.
	elsewhere := iam.Actor{Principal: a.Principal, Address: "198.51.100.7"}
	iamtest.Check(t, may(elsewhere, s.Twin, rbac.DeviceRead))
	iamtest.WantCode(t, may(elsewhere, s.IoT, rbac.DeviceRead), errs.NotFound)

	// Groups are looked at again; the provider's second factor counts if it is to.
	_, b, err := in(people.External{Subject: "1", Name: "Ann", Groups: []string{"engineers"}, Methods: []string{"pwd", "mfa"}})
	if iamtest.Check(t, err); b.Principal != a.Principal || !b.Verified {
		t.Errorf("%+v, before %+v", b, a)
	}
	iamtest.WantCode(t, may(a, s.IoT, rbac.MemberWrite), errs.Denied)
	iamtest.Check(t, may(b, s.IoT, rbac.DeviceRead))
	iamtest.Check(t, s.People.SetSecondFactor(ctx, iamtest.SystemActor("test"), s.IoT, true))
	iamtest.WantCode(t, may(a, s.IoT, rbac.DeviceRead), errs.Denied) // that session has none
	iamtest.Check(t, may(b, s.IoT, rbac.DeviceRead))
	iamtest.Check(t, s.People.SetSecondFactor(ctx, iamtest.SystemActor("test"), s.IoT, false))
	// The membership, and the keys that stand on it, end if nobody comes again.
	s.Clock.Move(31 * 24 * time.Hour)
	iamtest.WantCode(t, iamtest.Second(s.Verifier.Verify(ctx, client)), errs.Unauthenticated)
	s.Clock.Move(-31 * 24 * time.Hour)
	s.Core().Forget(iam.Effect{Everyone: true})
	iamtest.Check(t, iamtest.Second(s.Verifier.Verify(ctx, client)))
	// Without a group there is no way in, nor for what was made before.
	_, _, err = in(people.External{Subject: "1", Name: "Ann", Groups: []string{"sales"}})
	iamtest.WantCode(t, err, errs.Denied)
	iamtest.WantCode(t, may(b, s.IoT, rbac.DeviceRead), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(s.Verifier.Verify(ctx, client)), errs.Unauthenticated)
	// Another subject is another person, whatever it calls itself.
	_, c, err := in(people.External{Subject: "2", Name: "Ann", Groups: []string{"engineers"}})
	if iamtest.Check(t, err); c.Principal == a.Principal {
		t.Error("two subjects are one person")
	}
	// Disabled here is disabled, whatever the provider says.
	yes := true
	iamtest.Check(t, iamtest.Second(s.Members.SetMember(ctx, s.Admin, s.IoT, c.Principal.ID, members.MemberChange{Disabled: &yes})))
	_, _, err = in(people.External{Subject: "2", Groups: []string{"engineers"}})
	iamtest.WantCode(t, err, errs.Denied)
	_, d, err := in(people.External{Subject: "3", Groups: []string{"engineers"}})
	iamtest.Check(t, err)
	iamtest.Check(t, s.People.SetPersonDisabled(ctx, s.Admin, d.Principal.ID, true))
	_, _, err = in(people.External{Subject: "3", Groups: []string{"engineers"}})
	iamtest.WantCode(t, err, errs.Denied)
	for _, bad := range []string{"", strings.Repeat("x", 256), "a\x00"} {
		_, _, err = in(people.External{Subject: bad, Groups: []string{"engineers"}})
		iamtest.WantCode(t, err, errs.Invalid)
	}
	if strings.Contains(s.Log.String(), "client secret") {
		t.Error("the secret is in the log")
	}
}

// A change takes from a member only what concerns them.
func TestChangedProvider(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	var p people.SignInProvider
	for name, tc := range map[string]struct {
		edit                         func(*people.SignInProvider)
		signsOut, ends, failsAttempt bool
	}{
		"days":           {func(p *people.SignInProvider) { p.Days = 3 }, false, false, false},
		"scopes":         {func(p *people.SignInProvider) { p.Scopes = []string{"groups"} }, false, false, false},
		"issuer":         {func(p *people.SignInProvider) { p.Issuer = "https://other.example.com" }, true, true, true},
		"client":         {func(p *people.SignInProvider) { p.ClientID = "x" }, true, false, true},
		"their role":     {func(p *people.SignInProvider) { p.Roles = p.Roles[:1] }, true, true, true},
		"another role":   {func(p *people.SignInProvider) { p.Roles = p.Roles[1:] }, false, false, true},
		"claim":          {func(p *people.SignInProvider) { p.GroupsClaim = "teams" }, true, true, true},
		"their factor":   {func(p *people.SignInProvider) { p.SecondFactor = nil }, true, false, true},
		"another factor": {func(p *people.SignInProvider) { p.SecondFactor = []string{"mfa", "hwk"} }, false, false, true},
		"disabled":       {func(p *people.SignInProvider) { p.Disabled = true }, true, true, true},
	} {
		p = putProvider(t, s, corp(s))
		token, a, err := s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}, Methods: []string{"mfa"}}, "", "")
		iamtest.Check(t, err)
		to := corp(s)
		tc.edit(&to)
		losses, err := s.People.PreviewSignInProvider(ctx, s.Admin, to)
		if err != nil || (len(losses) > 0) != tc.signsOut {
			t.Errorf("%s: the preview says %v, %v", name, losses, err)
		}
		heard := s.Heard(t, func() {
			iamtest.Check(t, iamtest.Second(s.People.PutSignInProvider(ctx, s.Admin, to, secret.String{})))
		})
		_, err = s.People.Session(ctx, token, "198.51.100.7")
		if (err != nil) != tc.signsOut || tc.signsOut && len(heard) == 0 {
			t.Errorf("%s: %v, heard %v", name, err, heard)
		}
		if _, _, err := s.Guard().Permit(ctx, a, s.IoT, rbac.DeviceRead, rbac.SomeDevices); (err != nil) != tc.ends {
			t.Errorf("%s: the membership: %v", name, err)
		}
		// An attempt that began before does not come through.
		_, _, err = s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}}, "", "")
		if (err != nil) != tc.failsAttempt {
			t.Errorf("%s: an attempt from before: %v", name, err)
		}
		if _, _, err := s.People.SignInThrough(ctx, s.IoT, "corp"); (err != nil) != to.Disabled {
			t.Errorf("%s: %v", name, err)
		}
	}
	p = putProvider(t, s, corp(s))
	token, a, err := s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}}, "", "")
	iamtest.Check(t, err)
	iamtest.Check(t, s.People.DeleteSignInProvider(ctx, s.Admin, s.IoT, "corp"))
	iamtest.WantCode(t, iamtest.Second(s.People.Session(ctx, token, "198.51.100.7")), errs.Unauthenticated)
	iamtest.WantCode(t, s.Guard().May(ctx, a, s.IoT, rbac.DeviceRead, rbac.SomeDevices), errs.NotFound)
	// One of the same name later is another.
	p = putProvider(t, s, corp(s))
	_, b, err := s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}}, "", "")
	if iamtest.Check(t, err); b.Principal == a.Principal {
		t.Error("a new provider signs in the people of the old one")
	}
}

func TestProvidersRefused(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	s.NewPerson(t, "manager")
	manager := s.Join(t, s.IoT, "manager", rbac.Manager)
	s.NewPerson(t, "reader")
	reader := s.Join(t, s.IoT, "reader", rbac.Reader)
	put := func(a iam.Actor, edit func(*people.SignInProvider)) error {
		p := corp(s)
		edit(&p)
		return iamtest.Second(s.People.PutSignInProvider(ctx, a, p, secret.String{}))
	}
	owner := func(p *people.SignInProvider) { p.Roles = []people.GroupRole{{Group: "all", Role: rbac.Owner}} }
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"without permission":  {put(reader, func(*people.SignInProvider) {}), errs.Denied},
		"more than they have": {put(manager, owner), errs.Denied},
		"no such role":        {put(s.Admin, func(p *people.SignInProvider) { p.Roles[0].Role = "nope" }), errs.NotFound},
		"support":             {put(s.Admin, func(p *people.SignInProvider) { p.Roles[0].Role = rbac.Support }), errs.NotFound},
		"no roles":            {put(s.Admin, func(p *people.SignInProvider) { p.Roles = nil }), errs.Invalid},
		"without TLS":         {put(s.Admin, func(p *people.SignInProvider) { p.Issuer = "http://id.example.com" }), errs.Invalid},
		"a user in it":        {put(s.Admin, func(p *people.SignInProvider) { p.Issuer = "https://u:p@id.example.com" }), errs.Invalid},
		"no client":           {put(s.Admin, func(p *people.SignInProvider) { p.ClientID = "" }), errs.Invalid},
		"two scopes in one":   {put(s.Admin, func(p *people.SignInProvider) { p.Scopes = []string{"a b"} }), errs.Invalid},
		"days":                {put(s.Admin, func(p *people.SignInProvider) { p.Days = 91 }), errs.Invalid},
		"name":                {put(s.Admin, func(p *people.SignInProvider) { p.Name = "a/b" }), errs.Invalid},
		"another's":           {put(reader, func(p *people.SignInProvider) { p.Org = s.Twin }), errs.NotFound},
		"delete unknown":      {s.People.DeleteSignInProvider(ctx, s.Admin, s.IoT, "nope"), errs.NotFound},
		"list of another's":   {iamtest.Second(s.People.SignInProviders(ctx, reader, s.Twin)), errs.NotFound},
	} {
		t.Run(name, func(t *testing.T) { iamtest.WantCode(t, tc.err, tc.code) })
	}
	// Who could not have given the roles does not change where people come from.
	iamtest.Check(t, put(s.Admin, owner))
	iamtest.WantCode(t, put(manager, func(p *people.SignInProvider) { p.Issuer = "https://mine.example.com" }), errs.Denied)
	if names, err := s.People.SignInNames(ctx, "zzzzzz"); err != nil || len(names) != 0 {
		t.Errorf("%v, %v", names, err)
	}
	_, _, err := s.People.SignInThrough(ctx, "zzzzzz", "corp")
	iamtest.WantCode(t, err, errs.NotFound)
	iamtest.Check(t, s.Orgs.SetOrgDisabled(ctx, s.Admin, s.IoT, true))
	_, _, err = s.People.SignInThrough(context.Background(), s.IoT, "corp")
	iamtest.WantCode(t, err, errs.NotFound)
}
