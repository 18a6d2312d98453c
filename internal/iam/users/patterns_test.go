package users_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func newUser(t testing.TB, w *iamtest.World, u records.User) secret.String {
	t.Helper()
	_, password, err := w.Users.CreateUser(t.Context(), w.Admin, u)
	iamtest.Check(t, err)
	return password
}

func userLogin(org auth.OrgID, name, client string, password secret.String) auth.Credentials {
	return auth.Credentials{ClientID: client, HasUsername: true, Username: string(org) + "/" + name, HasPassword: true, Password: password}
}

// mayPublish reports whether the client may publish there; its grant must be
// the same whether it connects now or is asked for again.
func mayPublish(t *testing.T, w *iamtest.World, c auth.Credentials, name string) bool {
	t.Helper()
	g, err := w.Verifier.Verify(t.Context(), c)
	iamtest.Check(t, err)
	again, err := w.Verifier.Renew(t.Context(), g.Ref())
	iamtest.Check(t, err)
	n, err := topic.ParseName(name)
	iamtest.Check(t, err)
	first, second := g.Allow(auth.Publish, n) == nil, again.Allow(auth.Publish, n) == nil
	if first != second {
		t.Errorf("%s: %v, and %v when asked again", name, first, second)
	}
	return first
}

// Rules for all users hold for those that are there and those that come, at
// once and on the record, and for nobody of another organisation.
func TestRulesForAllUsers(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	org, other := w.NewOrg(t, records.ProfilePlain), w.NewOrg(t, records.ProfilePlain)
	own := []records.Rule{{Action: "publish", Filter: "own"}}
	ann := userLogin(org, "ann", "phone", newUser(t, w, records.User{Org: org, Name: "ann", Rules: own, Clients: []string{"phone"}}))
	far := userLogin(other, "ann", "phone", newUser(t, w, records.User{Org: other, Name: "ann", Rules: own}))
	if mayPublish(t, w, ann, "all/ann") || !mayPublish(t, w, ann, "own") {
		t.Fatal("before there are rules for all")
	}
	reader := w.Core().Feed.Subscribe()
	defer w.Core().Feed.Unsubscribe(reader)
	iamtest.Check(t, w.Users.SetOrgRules(ctx, w.Admin, org, []records.Rule{{Action: "publish", Filter: "all/%u"}, {Action: "publish", Filter: "dev/%c"}, {Action: "publish", Filter: "own", Deny: true}}))
	if c := <-reader.C; c.Principal != (auth.Principal{Org: org}) {
		t.Errorf("told about %v", c)
	}
	bob := userLogin(org, "bob", "phone", newUser(t, w, records.User{Org: org, Name: "bob"}))
	for _, tc := range []struct {
		c    auth.Credentials
		name string
		want bool
	}{
		{ann, "all/ann", true}, {ann, "all/bob", false}, {ann, "own", true}, {ann, "dev/phone", true}, {ann, "x", false},
		{bob, "all/bob", true}, {bob, "all/ann", false}, {bob, "own", false}, {bob, "dev/phone", false}, {bob, "dev/bob", false}, {bob, "x", false},
		{far, "all/ann", false}, {far, "own", true}, {far, "dev/phone", false},
	} {
		if got := mayPublish(t, w, tc.c, tc.name); got != tc.want {
			t.Errorf("%s as %s on %s: %v", tc.c.Username, tc.c.ClientID, tc.name, got)
		}
	}
	// Taken away from one, a client identifier can be another's, at once.
	iamtest.WantCode(t, w.Users.SetUserClients(ctx, w.Admin, org, "bob", []string{"phone"}), errs.Conflict)
	iamtest.Check(t, w.Users.SetUserClients(ctx, w.Admin, org, "ann", nil))
	iamtest.Check(t, w.Users.SetUserClients(ctx, w.Admin, org, "bob", []string{"phone"}))
	if mayPublish(t, w, ann, "dev/phone") || !mayPublish(t, w, bob, "dev/phone") {
		t.Error("the client id did not go over to bob")
	}
	iamtest.Check(t, w.Users.DeleteUser(ctx, w.Admin, org, "bob"))
	iamtest.Check(t, w.Users.SetUserClients(ctx, w.Admin, org, "ann", []string{"phone"}))
	iamtest.Check(t, w.Users.SetOrgRules(ctx, w.Admin, org, nil))
	if mayPublish(t, w, ann, "all/ann") || mayPublish(t, w, ann, "dev/phone") {
		t.Error("rules that are gone still hold")
	}
	u, err := w.Users.User(ctx, w.Admin, org, "ann")
	iamtest.Check(t, err)
	if len(u.Clients) != 1 || u.Clients[0] != "phone" {
		t.Errorf("client ids %q", u.Clients)
	}
}
