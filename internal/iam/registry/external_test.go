package registry

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *scene) corp() people.SignInProvider {
	return people.SignInProvider{Org: s.iot, Name: "corp", Issuer: "https://id.example.com", ClientID: "keepmq",
		Roles: []people.GroupRole{{Group: "admins", Role: rbac.Manager}, {Group: "engineers", Role: rbac.Reader}}, SecondFactor: []string{"mfa"}}
}

func (s *scene) put(t *testing.T, p people.SignInProvider) people.SignInProvider {
	t.Helper()
	_, err := s.People.PutSignInProvider(t.Context(), s.admin, p, secret.New("client secret"))
	check(t, err)
	p, key, err := s.People.SignInThrough(t.Context(), p.Org, p.Name)
	if check(t, err); key.Reveal() != "client secret" {
		t.Errorf("the secret is %q", key.Reveal())
	}
	return p
}

// What somebody may do follows from their groups, at every sign-in, and holds in
// sessions that came from the provider, in its organisation.
func TestSignInExternal(t *testing.T) {
	s := newScene(t)
	ctx := t.Context()
	p := s.put(t, s.corp())
	in := func(x people.External) (secret.String, iam.Actor, error) {
		return s.People.SignInExternal(ctx, p, x, "198.51.100.7", "Test")
	}
	may := func(a iam.Actor, org auth.OrgID, need rbac.Permission) error {
		return s.access.May(ctx, a, org, need, rbac.SomeDevices)
	}
	token, _, err := in(people.External{Subject: "1", Name: "Ann", Groups: []string{"engineers", "admins"}})
	check(t, err)
	a, err := s.People.Session(ctx, token, "198.51.100.7")
	check(t, err)
	if a.Within != s.iot || a.Verified || a.Admin {
		t.Errorf("%+v", a)
	}
	check(t, may(a, s.iot, rbac.MemberWrite)) // admins stand first
	wantCode(t, may(a, s.twin, rbac.DeviceRead), errs.NotFound)
	key, keyToken, err := s.Applications.CreateApplication(ctx, a, records.Application{Org: s.iot, Role: rbac.Application})
	check(t, err)
	client := login("a:"+string(s.iot)+":x", key.Key, keyToken)
	check(t, second(s.Verifier.Verify(ctx, client)))

	// The same person in another organisation, which invited them: not in this session.
	s.join(t, s.twin, a.Principal.ID, rbac.Manager)
	wantCode(t, may(a, s.twin, rbac.DeviceRead), errs.NotFound)
	// And by another way of signing in, not in this organisation.
	elsewhere := iam.Actor{Principal: a.Principal, Address: "198.51.100.7"}
	check(t, may(elsewhere, s.twin, rbac.DeviceRead))
	wantCode(t, may(elsewhere, s.iot, rbac.DeviceRead), errs.NotFound)

	// Groups are looked at again; the provider's second factor counts if it is to.
	_, b, err := in(people.External{Subject: "1", Name: "Ann", Groups: []string{"engineers"}, Methods: []string{"pwd", "mfa"}})
	if check(t, err); b.Principal != a.Principal || !b.Verified {
		t.Errorf("%+v, before %+v", b, a)
	}
	wantCode(t, may(a, s.iot, rbac.MemberWrite), errs.Denied)
	check(t, may(b, s.iot, rbac.DeviceRead))
	check(t, s.People.SetSecondFactor(ctx, systemActor("test"), s.iot, true))
	wantCode(t, may(a, s.iot, rbac.DeviceRead), errs.Denied) // that session has none
	check(t, may(b, s.iot, rbac.DeviceRead))
	check(t, s.People.SetSecondFactor(ctx, systemActor("test"), s.iot, false))
	// The membership, and the keys that stand on it, end if nobody comes again.
	s.clock.move(31 * 24 * time.Hour)
	wantCode(t, second(s.Verifier.Verify(ctx, client)), errs.Unauthenticated)
	s.clock.move(-31 * 24 * time.Hour)
	s.core.Forget(iam.Effect{Everyone: true})
	check(t, second(s.Verifier.Verify(ctx, client)))
	// Without a group there is no way in, nor for what was made before.
	_, _, err = in(people.External{Subject: "1", Name: "Ann", Groups: []string{"sales"}})
	wantCode(t, err, errs.Denied)
	wantCode(t, may(b, s.iot, rbac.DeviceRead), errs.NotFound)
	wantCode(t, second(s.Verifier.Verify(ctx, client)), errs.Unauthenticated)
	// Another subject is another person, whatever it calls itself.
	_, c, err := in(people.External{Subject: "2", Name: "Ann", Groups: []string{"engineers"}})
	if check(t, err); c.Principal == a.Principal {
		t.Error("two subjects are one person")
	}
	// Disabled here is disabled, whatever the provider says.
	yes := true
	check(t, second(s.Members.SetMember(ctx, s.admin, s.iot, c.Principal.ID, members.MemberChange{Disabled: &yes})))
	_, _, err = in(people.External{Subject: "2", Groups: []string{"engineers"}})
	wantCode(t, err, errs.Denied)
	_, d, err := in(people.External{Subject: "3", Groups: []string{"engineers"}})
	check(t, err)
	check(t, s.People.SetPersonDisabled(ctx, s.admin, d.Principal.ID, true))
	_, _, err = in(people.External{Subject: "3", Groups: []string{"engineers"}})
	wantCode(t, err, errs.Denied)
	for _, bad := range []string{"", strings.Repeat("x", 256), "a\x00"} {
		_, _, err = in(people.External{Subject: bad, Groups: []string{"engineers"}})
		wantCode(t, err, errs.Invalid)
	}
	if strings.Contains(s.log.String(), "client secret") {
		t.Error("the secret is in the log")
	}
}

// A change that would let others in, or with other rights, ends what came from the
// provider; another one does not.
func TestChangedProvider(t *testing.T) {
	s := newScene(t)
	ctx := t.Context()
	var p people.SignInProvider
	for name, tc := range map[string]struct {
		edit func(*people.SignInProvider)
		ends bool
	}{
		"days": {func(p *people.SignInProvider) { p.Days = 3 }, false}, "scopes": {func(p *people.SignInProvider) { p.Scopes = []string{"groups"} }, false},
		"issuer":   {func(p *people.SignInProvider) { p.Issuer = "https://other.example.com" }, true},
		"client":   {func(p *people.SignInProvider) { p.ClientID = "x" }, true},
		"roles":    {func(p *people.SignInProvider) { p.Roles = p.Roles[1:] }, true},
		"claim":    {func(p *people.SignInProvider) { p.GroupsClaim = "teams" }, true},
		"factor":   {func(p *people.SignInProvider) { p.SecondFactor = nil }, true},
		"disabled": {func(p *people.SignInProvider) { p.Disabled = true }, true},
	} {
		p = s.put(t, s.corp())
		token, a, err := s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}}, "", "")
		check(t, err)
		to := s.corp()
		tc.edit(&to)
		heard := s.heard(t, func() { check(t, second(s.People.PutSignInProvider(ctx, s.admin, to, secret.String{}))) })
		_, err = s.People.Session(ctx, token, "198.51.100.7")
		if (err != nil) != tc.ends || tc.ends && len(heard) == 0 {
			t.Errorf("%s: %v, heard %v", name, err, heard)
		}
		if _, _, err := s.access.Permit(ctx, a, s.iot, rbac.DeviceRead, rbac.SomeDevices); (err != nil) != tc.ends {
			t.Errorf("%s: the membership: %v", name, err)
		}
		// An attempt that began before does not come through.
		_, _, err = s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}}, "", "")
		if (err != nil) != tc.ends {
			t.Errorf("%s: an attempt from before: %v", name, err)
		}
		if _, _, err := s.People.SignInThrough(ctx, s.iot, "corp"); (err != nil) != to.Disabled {
			t.Errorf("%s: %v", name, err)
		}
	}
	p = s.put(t, s.corp())
	token, a, err := s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}}, "", "")
	check(t, err)
	check(t, s.People.DeleteSignInProvider(ctx, s.admin, s.iot, "corp"))
	wantCode(t, second(s.People.Session(ctx, token, "198.51.100.7")), errs.Unauthenticated)
	wantCode(t, s.access.May(ctx, a, s.iot, rbac.DeviceRead, rbac.SomeDevices), errs.NotFound)
	// One of the same name later is another.
	p = s.put(t, s.corp())
	_, b, err := s.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"engineers"}}, "", "")
	if check(t, err); b.Principal == a.Principal {
		t.Error("a new provider signs in the people of the old one")
	}
}

func TestProvidersRefused(t *testing.T) {
	s := newScene(t)
	ctx := t.Context()
	s.newPerson(t, "manager")
	manager := s.join(t, s.iot, "manager", rbac.Manager)
	s.newPerson(t, "reader")
	reader := s.join(t, s.iot, "reader", rbac.Reader)
	put := func(a iam.Actor, edit func(*people.SignInProvider)) error {
		p := s.corp()
		edit(&p)
		return second(s.People.PutSignInProvider(ctx, a, p, secret.String{}))
	}
	owner := func(p *people.SignInProvider) { p.Roles = []people.GroupRole{{Group: "all", Role: rbac.Owner}} }
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"without permission":  {put(reader, func(*people.SignInProvider) {}), errs.Denied},
		"more than they have": {put(manager, owner), errs.Denied},
		"no such role":        {put(s.admin, func(p *people.SignInProvider) { p.Roles[0].Role = "nope" }), errs.NotFound},
		"support":             {put(s.admin, func(p *people.SignInProvider) { p.Roles[0].Role = rbac.Support }), errs.NotFound},
		"no roles":            {put(s.admin, func(p *people.SignInProvider) { p.Roles = nil }), errs.Invalid},
		"without TLS":         {put(s.admin, func(p *people.SignInProvider) { p.Issuer = "http://id.example.com" }), errs.Invalid},
		"a user in it":        {put(s.admin, func(p *people.SignInProvider) { p.Issuer = "https://u:p@id.example.com" }), errs.Invalid},
		"no client":           {put(s.admin, func(p *people.SignInProvider) { p.ClientID = "" }), errs.Invalid},
		"two scopes in one":   {put(s.admin, func(p *people.SignInProvider) { p.Scopes = []string{"a b"} }), errs.Invalid},
		"days":                {put(s.admin, func(p *people.SignInProvider) { p.Days = 91 }), errs.Invalid},
		"name":                {put(s.admin, func(p *people.SignInProvider) { p.Name = "a/b" }), errs.Invalid},
		"another's":           {put(reader, func(p *people.SignInProvider) { p.Org = s.twin }), errs.NotFound},
		"delete unknown":      {s.People.DeleteSignInProvider(ctx, s.admin, s.iot, "nope"), errs.NotFound},
		"list of another's":   {second(s.People.SignInProviders(ctx, reader, s.twin)), errs.NotFound},
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, tc.err, tc.code) })
	}
	// Who could not have given the roles does not change where people come from.
	check(t, put(s.admin, owner))
	wantCode(t, put(manager, func(p *people.SignInProvider) { p.Issuer = "https://mine.example.com" }), errs.Denied)
	if names, err := s.People.SignInNames(ctx, "zzzzzz"); err != nil || len(names) != 0 {
		t.Errorf("%v, %v", names, err)
	}
	_, _, err := s.People.SignInThrough(ctx, "zzzzzz", "corp")
	wantCode(t, err, errs.NotFound)
	check(t, s.Orgs.SetOrgDisabled(ctx, s.admin, s.iot, true))
	_, _, err = s.People.SignInThrough(context.Background(), s.iot, "corp")
	wantCode(t, err, errs.NotFound)
}
