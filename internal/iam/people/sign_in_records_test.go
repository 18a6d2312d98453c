package people_test

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// Each way of signing in is recorded once in exactly those organisations in which its session may then read.
func TestSignInIsInTheLogOfEachOrganisationThatItOpens(t *testing.T) {
	s, ctx := iamtest.NewScene(t), t.Context()
	log := require.Value(audit.Open(ctx, s.File, s.Ring))
	suspended := s.NewOrg(t, records.ProfilePlain)
	check := func(by string, token secret.String, want ...auth.OrgID) iam.Actor {
		t.Helper()
		a := require.Value(s.People.Session(ctx, token, home1))
		for _, org := range []auth.OrgID{s.IoT, s.Twin, s.Plain, suspended} {
			found, _, err := log.Search(ctx, audit.Scope{Org: org}, audit.Filter{Action: "signin", Actor: a.Principal.String()}, audit.Page{})
			require.OK(t, err)
			found = slices.DeleteFunc(found, func(r audit.Record) bool { return r.Detail["session"] != a.Session })
			opens := s.Guard().May(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices) == nil
			if opens != slices.Contains(want, org) || opens != (len(found) == 1) || len(found) > 1 {
				t.Fatalf("by %s: it opens %s: %v, and is recorded there %d times", by, org, opens, len(found))
			}
			if opens && (found[0].Detail["by"] != by || found[0].Address != home1 || found[0].Target != a.Principal.ID) {
				t.Errorf("by %s: %+v", by, found[0])
			}
		}
		return a
	}

	_, code, err := s.People.Invite(ctx, s.Admin, people.Invitation{Org: s.IoT, Email: annsEmail, Role: "member"}, 0)
	require.OK(t, err)
	token, _, err := s.People.Enter(ctx, code, "Ann", people.ForConsole, home1, "test")
	require.OK(t, err)
	ann := check("invitation", token, s.IoT)
	s.Join(t, s.Twin, ann.Principal.ID, "member")
	s.Join(t, suspended, ann.Principal.ID, "member")
	require.Value(s.Members.SetMember(ctx, s.Admin, suspended, ann.Principal.ID, members.MemberChange{Disabled: new(true)}))

	require.Value(s.People.SetMe(ctx, ann, people.PersonChange{Email: new(annsEmail)}))
	require.OK(t, s.People.SetPassword(ctx, ann, secret.String{}, secret.New(annsPassword)))
	token, _, err = logIn(ctx, s.World, annsPassword, "", home1)
	require.OK(t, err)
	ann = check("password", token, s.IoT, s.Twin)

	device, request, err := s.OAuth.AskSignIn(home1, "keepmq-cli")
	require.OK(t, err)
	require.OK(t, s.OAuth.DecideSignIn(ann, request.Code, true))
	taken := require.Value(s.OAuth.TakeSignIn(ctx, device, home1, "keepmq-cli"))
	check("approval in the console", taken.Access, s.IoT, s.Twin)

	require.Value(s.People.AddPasskey(ctx, ann, "blue", []byte("credential"), `{"n":1}`))
	passkey := require.Value(s.People.FindPasskey(ctx, []byte("credential")))
	token, _, err = s.People.SignInPasskey(ctx, passkey, `{"n":2}`, false, home1, "test")
	require.OK(t, err)
	check(people.FactorPasskey, token, s.IoT, s.Twin)

	code = require.Value(s.People.NewAccessCode(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: s.Person}, Admin: true}))
	token, _, err = s.People.SignIn(ctx, code, home1, "test")
	require.OK(t, err)
	check("code", token, s.IoT)

	provider, bob := putProvider(t, s, corp(s)), people.External{Subject: "1", Name: "Bob", Groups: []string{"engineers"}}
	token, _, err = s.People.SignInExternal(ctx, provider, bob, home1, "test")
	require.OK(t, err)
	first := check("provider corp", token, s.IoT)
	s.Join(t, s.Twin, first.Principal.ID, "member")
	token, _, err = s.People.SignInExternal(ctx, provider, bob, home1, "test")
	require.OK(t, err)
	check("provider corp", token, s.IoT)
}
