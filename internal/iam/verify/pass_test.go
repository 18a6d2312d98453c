package verify_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A browser connects as the person who is signed in there: once with each password, in
// one organisation, and for as long as that person may.
func TestLivePass(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	_, code, err := h.People.Invite(ctx, h.Admin, people.Invitation{Org: h.Org, Email: "bob@example.com", Role: "PD_ANALYST_USER"}, 0)
	iamtest.Check(t, err)
	session, _, err := h.People.Enter(ctx, code, "Bob", people.ForConsole, "192.0.2.7:1", "test")
	iamtest.Check(t, err)
	bob, err := h.People.Session(ctx, session, "192.0.2.7:1")
	iamtest.Check(t, err)
	other := h.NewOrg(t, records.ProfileIoT2)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.LivePass(ctx, bob, other)), errs.NotFound)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.LivePass(ctx, h.Admin, h.Org)), errs.Denied) // no person

	login := func(org auth.OrgID, pass secret.String) auth.Credentials {
		return auth.Credentials{ClientID: "a:" + string(org) + ":live", HasUsername: true, Username: "use-access-token", HasPassword: true, Password: pass}
	}
	pass, err := h.Verifier.LivePass(ctx, bob, h.Org)
	iamtest.Check(t, err)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, login(other, pass))), errs.Unauthenticated)
	g, err := h.Verifier.Verify(ctx, login(h.Org, pass))
	iamtest.Check(t, err)
	event := "iot-2/type/t/id/d/evt/e/fmt/json"
	if g.Principal() != (auth.Principal{Org: h.Org, Kind: auth.Person, ID: bob.Principal.ID}) || !g.Receives(iamtest.NameOf(t, event)) || g.Allow(auth.Publish, iamtest.NameOf(t, event)) == nil {
		t.Errorf("it is let in as %s, or may something else than its person", g.Principal())
	}
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, login(h.Org, pass))), errs.Unauthenticated) // it was used
	late, err := h.Verifier.LivePass(ctx, bob, h.Org)
	iamtest.Check(t, err)
	h.Clock.Move(verify.PassLife)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, login(h.Org, late))), errs.Unauthenticated)

	var many []secret.String
	for range verify.MaxPasses + 1 {
		one, err := h.Verifier.LivePass(ctx, bob, h.Org)
		iamtest.Check(t, err)
		many = append(many, one)
		h.Clock.Move(1)
	}
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, login(h.Org, many[0]))), errs.Unauthenticated) // more than one holder may have

	reader := rbac.Reader
	iamtest.Check(t, iamtest.Second(h.Members.SetMember(ctx, h.Admin, h.Org, bob.Principal.ID, members.MemberChange{Role: &reader})))
	g, err = h.Verifier.Renew(ctx, g.Ref())
	if err != nil || g.Receives(iamtest.NameOf(t, event)) {
		t.Errorf("the role has changed, and the connection may what it might: %v", err)
	}
	iamtest.Check(t, h.People.SignOut(ctx, session))
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
	iamtest.WantCode(t, iamtest.Second(h.Verifier.Verify(ctx, login(h.Org, many[1]))), errs.Unauthenticated)
}
