package users_test

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/authtest"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Whoever has a role in a home has its rights, until it has another.
func TestRolesInAHome(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org := w.NewOrg(t, records.ProfileHome)
	ann := userLogin(org, "ann", "any", newUser(t, w, records.User{Org: org, Name: "ann", Role: "provider"}))
	if mayPublish(t, w, ann, "desired/x/y") || !mayPublish(t, w, ann, "current/ann/y") || mayPublish(t, w, ann, "current/bob/y") {
		t.Error("ann is no provider")
	}
	iamtest.Check(t, w.Users.SetUserRole(ctx, w.Admin, org, "ann", "actor"))
	if !mayPublish(t, w, ann, "desired/x/y") || mayPublish(t, w, ann, "current/ann/y") || mayPublish(t, w, ann, "ann/y/set") {
		t.Error("ann is no actor")
	}
	yes := true
	_, err := w.Orgs.SetHome(ctx, w.Admin, org, orgs.HomeChange{V0: &yes})
	iamtest.Check(t, err)
	if !mayPublish(t, w, ann, "ann/y/set") {
		t.Error("version 0 is not there")
	}
	// Older clients call their devices as they like: an administrator says what is whose.
	light := []records.Rule{{Action: "publish", Filter: "light/#"}}
	for _, bad := range [][]records.Rule{{{Action: "publish", Filter: "#"}}, {{Action: "publish", Filter: "current/#"}}, {{Action: "receive", Filter: "light/#"}}, {{Action: "publish", Filter: "light/#", Deny: true}}} {
		iamtest.WantCode(t, w.Users.SetUserRules(ctx, w.Admin, org, "ann", bad), errs.Invalid)
	}
	iamtest.Check(t, w.Users.SetUserRules(ctx, w.Admin, org, "ann", light))
	if mayPublish(t, w, ann, "announce/light/hall") {
		t.Error("an actor has devices")
	}
	iamtest.Check(t, w.Users.SetUserRole(ctx, w.Admin, org, "ann", "provider"))
	if !mayPublish(t, w, ann, "announce/light/hall") || !mayPublish(t, w, ann, "light/hall/on/get") || !mayPublish(t, w, ann, "current/light/hall/on") || mayPublish(t, w, ann, "outlet/1/on/get") {
		t.Error("ann's devices are not what the rules say")
	}
	no := false
	_, err = w.Orgs.SetHome(ctx, w.Admin, org, orgs.HomeChange{V0: &no})
	iamtest.Check(t, err)
	if mayPublish(t, w, ann, "light/hall/on/get") {
		t.Error("version 0 is still there")
	}
	iamtest.Check(t, w.Users.SetUserRules(ctx, w.Admin, org, "ann", light))
	iamtest.Check(t, w.Users.SetUserRules(ctx, w.Admin, org, "ann", nil))
	tenant, err := w.Orgs.CreateOrg(ctx, w.Admin, records.Org{Profile: records.ProfileHome, Home: records.HomeOptions{Prefix: true}})
	iamtest.Check(t, err)
	bob := userLogin(tenant.ID, "bob", "any", newUser(t, w, records.User{Org: tenant.ID, Name: "bob", Role: "bridge"}))
	if mayPublish(t, w, bob, "current/bob/y") || !mayPublish(t, w, bob, string(tenant.ID)+"/current/bob/y") || mayPublish(t, w, bob, string(org)+"/current/bob/y") {
		t.Error("the prefix is not what it should be")
	}
	if _, err := w.Orgs.SetHome(ctx, w.Admin, tenant.ID, orgs.HomeChange{Anonymous: &yes}); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("a home with a prefix lets in anonymous clients: %v", err)
	}
	homes, err := w.Orgs.Homes(ctx)
	iamtest.Check(t, err)
	want := []auth.OrgID{org, tenant.ID}
	slices.Sort(want)
	if !slices.Equal(homes, want) {
		t.Errorf("homes %q, want %q", homes, want)
	}
}

// Nobody is let in without a name but where an organisation says so, and it may
// say otherwise later.
func TestAnonymous(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	house, plain, iot := w.NewOrg(t, records.ProfileHome), w.NewOrg(t, records.ProfilePlain), w.NewOrg(t, records.ProfileIoT2)
	named := func(org auth.OrgID) auth.Credentials {
		return auth.Credentials{ClientID: "x", HasUsername: true, Username: string(org) + "/"}
	}
	hosted := func(org auth.OrgID) auth.Credentials {
		return auth.Credentials{ClientID: "x", ServerName: string(org) + ".messaging.example.com"}
	}
	refused := func(what string, c auth.Credentials) {
		t.Helper()
		if g, err := w.Verifier.Verify(ctx, c); g != nil || errs.CodeOf(err) != errs.Unauthenticated || authtest.Bare(errs.Message(err)) != errs.Message(refusals.ErrRefused) {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, org := range []auth.OrgID{house, plain, iot, "nope00"} {
		refused("named "+string(org), named(org))
		refused("hosted "+string(org), hosted(org))
	}
	yes, no := true, false
	_, err := w.Orgs.SetHome(ctx, w.Admin, house, orgs.HomeChange{Anonymous: &yes})
	iamtest.Check(t, err)
	for _, org := range []auth.OrgID{plain, iot, "nope00"} {
		refused("another, named", named(org))
		refused("another, hosted", hosted(org))
	}
	for what, c := range map[string]auth.Credentials{
		"a password":     {ClientID: "x", HasUsername: true, Username: string(house) + "/", HasPassword: true},
		"no host":        {ClientID: "x"},
		"a device":       {ClientID: "d:" + string(house) + ":t:d", ServerName: string(house) + ".messaging.example.com"},
		"another's host": {ClientID: "x", HasUsername: true, Username: string(house) + "/", ServerName: string(plain) + ".messaging.example.com"},
		"a wildcard":     {ClientID: "x", HasUsername: true, Username: "+/"},
	} {
		refused(what, c)
	}
	var ref auth.Ref
	for _, c := range []auth.Credentials{named(house), hosted(house)} {
		g, err := w.Verifier.Verify(ctx, c)
		iamtest.Check(t, err)
		n, err := topic.ParseName("current/ann/x")
		iamtest.Check(t, err)
		if g.Allow(auth.Publish, n) == nil || !g.Receives(n) || !g.Separate() || g.Principal().Kind != auth.Anonymous {
			t.Errorf("%v is not what an anonymous client may", g.Principal())
		}
		ref = g.Ref()
		_, err = w.Verifier.Renew(ctx, ref)
		iamtest.Check(t, err)
	}
	iamtest.Check(t, w.Orgs.SetOrgDisabled(ctx, w.Admin, house, true))
	refused("disabled", named(house))
	iamtest.Check(t, w.Orgs.SetOrgDisabled(ctx, w.Admin, house, false))
	_, err = w.Orgs.SetHome(ctx, w.Admin, house, orgs.HomeChange{Anonymous: &no})
	iamtest.Check(t, err)
	refused("not any more", named(house))
	if _, err := w.Verifier.Renew(ctx, ref); errs.CodeOf(err) != errs.Unauthenticated {
		t.Errorf("goes on: %v", err)
	}
	iamtest.Check(t, w.Orgs.DeleteOrg(ctx, w.Admin, house))
	if _, err := w.Verifier.Renew(ctx, ref); errs.CodeOf(err) != errs.NotFound {
		t.Errorf("of a deleted organisation: %v", err)
	}
}
