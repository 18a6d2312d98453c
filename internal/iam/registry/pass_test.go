package registry

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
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
	h := newHeld(t)
	ctx := t.Context()
	_, code, err := h.People.Invite(ctx, h.admin, people.Invitation{Org: h.org, Email: "bob@example.com", Role: "PD_ANALYST_USER"}, 0)
	check(t, err)
	session, _, err := h.People.Enter(ctx, code, "Bob", people.ForConsole, "192.0.2.7:1", "test")
	check(t, err)
	bob, err := h.People.Session(ctx, session, "192.0.2.7:1")
	check(t, err)
	other := h.newOrg(t, records.ProfileIoT2)
	wantCode(t, second(h.Verifier.LivePass(ctx, bob, other)), errs.NotFound)
	wantCode(t, second(h.Verifier.LivePass(ctx, h.admin, h.org)), errs.Denied) // no person

	login := func(org auth.OrgID, pass secret.String) auth.Credentials {
		return auth.Credentials{ClientID: "a:" + string(org) + ":live", HasUsername: true, Username: "use-access-token", HasPassword: true, Password: pass}
	}
	pass, err := h.Verifier.LivePass(ctx, bob, h.org)
	check(t, err)
	wantCode(t, second(h.Verifier.Verify(ctx, login(other, pass))), errs.Unauthenticated)
	g, err := h.Verifier.Verify(ctx, login(h.org, pass))
	check(t, err)
	event := "iot-2/type/t/id/d/evt/e/fmt/json"
	if g.Principal() != (auth.Principal{Org: h.org, Kind: auth.Person, ID: bob.Principal.ID}) || !g.Receives(nameOf(t, event)) || g.Allow(auth.Publish, nameOf(t, event)) == nil {
		t.Errorf("it is let in as %s, or may something else than its person", g.Principal())
	}
	wantCode(t, second(h.Verifier.Verify(ctx, login(h.org, pass))), errs.Unauthenticated) // it was used
	late, err := h.Verifier.LivePass(ctx, bob, h.org)
	check(t, err)
	h.clock.move(verify.PassLife)
	wantCode(t, second(h.Verifier.Verify(ctx, login(h.org, late))), errs.Unauthenticated)

	var many []secret.String
	for range verify.MaxPasses + 1 {
		one, err := h.Verifier.LivePass(ctx, bob, h.org)
		check(t, err)
		many = append(many, one)
		h.clock.move(1)
	}
	wantCode(t, second(h.Verifier.Verify(ctx, login(h.org, many[0]))), errs.Unauthenticated) // more than one holder may have

	reader := rbac.Reader
	check(t, second(h.Members.SetMember(ctx, h.admin, h.org, bob.Principal.ID, members.MemberChange{Role: &reader})))
	g, err = h.Verifier.Renew(ctx, g.Ref())
	if err != nil || g.Receives(nameOf(t, event)) {
		t.Errorf("the role has changed, and the connection may what it might: %v", err)
	}
	check(t, h.People.SignOut(ctx, session))
	wantCode(t, second(h.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
	wantCode(t, second(h.Verifier.Verify(ctx, login(h.org, many[1]))), errs.Unauthenticated)
}
