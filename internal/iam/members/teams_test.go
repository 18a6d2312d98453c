package members_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// What a team gives comes beside what its members have: each as far as it goes,
// from the moment they are of it and until they are not.
func TestTeamGives(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	_, err := h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "hall-crew", Role: "PD_OPERATOR_USER", Limited: true, Groups: []string{"hall"}})
	iamtest.Check(t, err)
	h.NewPerson(t, "bob")
	bob := h.Join(t, h.Org, "bob", "PD_ANALYST_USER")
	key, token, err := h.Applications.CreateApplication(ctx, h.Admin, records.Application{Org: h.Org, Role: rbac.Owner})
	iamtest.Check(t, err)
	// Bob stands behind it from now on, with whatever he has.
	iamtest.Check(t, h.Exec(t, fmt.Sprintf(`UPDATE application SET maker_kind = %d, maker = 'bob' WHERE key = '%s'`, auth.Person, key.Key)))
	h.Core().Forget(iam.Effect{Everyone: true})
	see := func(id string) error { _, err := h.Devices.Device(ctx, bob, h.Org, "t", id); return err }
	rotate := func(id string) error {
		_, err := h.Credentials.RotateToken(ctx, bob, auth.Principal{Org: h.Org, Kind: auth.Device, ID: "t:" + id}, credentials.Rotation{})
		return err
	}
	verdict := func() (all [4]bool) {
		g, err := h.Verifier.Verify(ctx, iamtest.ApplicationLogin(key, token))
		iamtest.Check(t, err)
		return [4]bool{iamtest.Allows(t, g, auth.Publish, iamtest.EventOfD), iamtest.Allows(t, g, auth.Publish, iamtest.EventOfOther),
			iamtest.Allows(t, g, auth.Receive, iamtest.EventOfD), iamtest.Allows(t, g, auth.Receive, iamtest.EventOfOther)}
	}
	iamtest.WantCode(t, rotate("d"), errs.Denied)
	if got := verdict(); got != [4]bool{false, false, true, true} {
		t.Errorf("before: %v", got)
	}
	reader := h.Core().Feed.Subscribe()
	defer h.Core().Feed.Unsubscribe(reader)
	iamtest.Check(t, h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, "hall-crew", []string{"bob"}, nil))
	heard := false
	for len(reader.C) > 0 {
		c := <-reader.C
		heard = heard || c.Covers(auth.Principal{Org: h.Org, Kind: auth.Person, ID: "bob"})
	}
	if !heard {
		t.Error("whoever comes into a team is not asked for again")
	}
	iamtest.Check(t, rotate("d"))
	iamtest.WantCode(t, rotate("other"), errs.NotFound) // as for everybody with that permission for a group only
	iamtest.Check(t, see("other"))                      // what is his own has no limit
	if got := verdict(); got != [4]bool{true, false, true, true} {
		t.Errorf("in the team: %v", got)
	}
	if all, _, err := h.Devices.Devices(ctx, bob, h.Org, devices.DeviceFilter{}, iam.Page{}); err != nil || len(all) != 2 {
		t.Errorf("%d devices, %v", len(all), err)
	}
	_, err = h.Locks.CreateLock(ctx, bob, records.Lock{Org: h.Org, Kind: records.LockType, Target: "t", Reason: "x"})
	iamtest.WantCode(t, err, errs.Denied)
	m, err := h.Members.Member(ctx, bob, h.Org, "bob")
	iamtest.Check(t, err)
	if strings.Join(m.Teams, " ") != "hall-crew" {
		t.Errorf("teams %q", m.Teams)
	}
	why := func(a auth.Action, name string) verify.Explanation {
		e, err := h.Verifier.Explain(ctx, h.Admin, verify.Question{Org: h.Org, Who: bob.Principal, Action: a, Topic: name})
		iamtest.Check(t, err)
		return e
	}
	if e := why(auth.Publish, iamtest.EventOfD); !e.Allowed || !strings.Contains(e.Source, `the role "PD_OPERATOR_USER" of the team "hall-crew"`) {
		t.Errorf("%+v", e)
	}
	if e := why(auth.Receive, iamtest.EventOfOther); !e.Allowed || strings.Contains(e.Source, "team") {
		t.Errorf("%+v", e)
	}
	if e := why(auth.Publish, iamtest.EventOfOther); e.Allowed {
		t.Errorf("%+v", e)
	}
	// The team changes, and so do they.
	_, err = h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "hall-crew", Role: "PD_OPERATOR_USER"})
	iamtest.Check(t, err)
	iamtest.Check(t, rotate("other"))
	iamtest.Check(t, h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, "hall-crew", nil, []string{"bob"}))
	iamtest.WantCode(t, rotate("d"), errs.Denied)
	if got := verdict(); got != [4]bool{false, false, true, true} {
		t.Errorf("after: %v", got)
	}
	iamtest.Check(t, h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, "hall-crew", []string{"bob"}, nil))
	yes := true
	_, err = h.Members.SetMember(ctx, h.Admin, h.Org, "bob", members.MemberChange{Disabled: &yes})
	iamtest.Check(t, err)
	iamtest.WantCode(t, rotate("d"), errs.NotFound) // who is no member has nothing from a team
	yes = false
	_, err = h.Members.SetMember(ctx, h.Admin, h.Org, "bob", members.MemberChange{Disabled: &yes})
	iamtest.Check(t, err)
	iamtest.Check(t, h.Members.DeleteTeam(ctx, h.Admin, h.Org, "hall-crew"))
	iamtest.WantCode(t, rotate("d"), errs.Denied)
}

// Nobody gives or takes by way of a team what they do not have.
func TestNobodyClimbsByATeam(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewPerson(t, "eve")
	eve := h.Join(t, h.Org, "eve", "manager")
	_, err := h.Members.PutTeam(ctx, eve, records.Team{Org: h.Org, ID: "kings", Role: rbac.Owner})
	iamtest.WantCode(t, err, errs.Denied)
	_, err = h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "kings", Role: rbac.Owner})
	iamtest.Check(t, err)
	iamtest.Check(t, h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, "kings", []string{"ann"}, nil))
	iamtest.WantCode(t, h.Members.ChangeTeamMembers(ctx, eve, h.Org, "kings", []string{"eve"}, nil), errs.Denied)
	iamtest.WantCode(t, h.Members.ChangeTeamMembers(ctx, eve, h.Org, "kings", nil, []string{"ann"}), errs.Denied)
	iamtest.WantCode(t, h.Members.DeleteTeam(ctx, eve, h.Org, "kings"), errs.Denied)
	_, err = h.Members.PutTeam(ctx, eve, records.Team{Org: h.Org, ID: "kings", Role: "member"})
	iamtest.WantCode(t, err, errs.Denied)
	role, yes := "PD_READER_USER", true
	_, err = h.Members.SetMember(ctx, eve, h.Org, "ann", members.MemberChange{Role: &role})
	iamtest.WantCode(t, err, errs.Denied)
	_, err = h.Members.SetMember(ctx, eve, h.Org, "ann", members.MemberChange{Disabled: &yes})
	iamtest.WantCode(t, err, errs.Denied)
	iamtest.WantCode(t, h.Members.RemoveMember(ctx, eve, h.Org, "ann"), errs.Denied)
	_, err = h.Locks.CreateLock(ctx, eve, records.Lock{Org: h.Org, Kind: records.LockPrincipal, Target: "person:ann", Reason: "x"})
	iamtest.WantCode(t, err, errs.Denied)
	_, _, err = h.People.Invite(ctx, eve, people.Invitation{Org: h.Org, Email: "x@example.com", Teams: []string{"kings"}}, 0)
	iamtest.WantCode(t, err, errs.Denied)
	// Ann has it all by her team, but an organisation's owner is one by herself.
	_, err = h.Members.SetMember(ctx, h.Member, h.Org, "tester", members.MemberChange{Role: &role})
	iamtest.WantCode(t, err, errs.Conflict)
	iamtest.WantCode(t, h.Members.RemoveMember(ctx, h.Member, h.Org, "tester"), errs.Conflict)
	// What concerns one's own rights needs no more than those; others' need the permission.
	_, err = h.Members.Teams(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "stranger"}}, h.Org)
	iamtest.WantCode(t, err, errs.NotFound)
	for name, x := range map[string]struct {
		err  error
		code errs.Code
	}{
		"role":      {iamtest.Second(h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "x", Role: "nope"})), errs.NotFound},
		"support":   {iamtest.Second(h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "x", Role: rbac.Support})), errs.NotFound},
		"name":      {iamtest.Second(h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "a b", Role: "member"})), errs.Invalid},
		"group":     {iamtest.Second(h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "x", Role: "member", Limited: true, Groups: []string{"nope"}})), errs.NotFound},
		"unlimited": {iamtest.Second(h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "x", Role: "member", Groups: []string{"hall"}})), errs.Invalid},
		"person":    {h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, "kings", []string{"nobody"}, nil), errs.NotFound},
		"team":      {h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, "nope", nil, nil), errs.NotFound},
		"delete":    {h.Members.DeleteTeam(ctx, h.Admin, h.Org, "nope"), errs.NotFound},
		"many":      {h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, "kings", make([]string, members.MaxTeamMembers+1), nil), errs.Invalid},
	} {
		if x.err == nil || errs.CodeOf(x.err) != x.code {
			t.Errorf("%s: %v", name, x.err)
		}
	}
	// Nobody is of more teams than there is room for.
	for i := range members.MaxTeamsOf {
		id := fmt.Sprintf("t%d", i)
		_, err := h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: id, Role: "member"})
		iamtest.Check(t, err)
		err = h.Members.ChangeTeamMembers(ctx, h.Admin, h.Org, id, []string{"ann"}, nil)
		if full := i == members.MaxTeamsOf-1; full != (errs.CodeOf(err) == errs.Exhausted && err != nil) {
			t.Errorf("team %d: %v", i, err)
		}
	}
}

func TestInvitedToATeam(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	h.NewPerson(t, "eve")
	h.NewPerson(t, "bob")
	eve := h.Join(t, h.Org, "eve", "manager")
	_, err := h.Members.PutTeam(ctx, eve, records.Team{Org: h.Org, ID: "crew", Role: "PD_OPERATOR_USER"})
	iamtest.Check(t, err)
	_, code, err := h.People.Invite(ctx, eve, people.Invitation{Org: h.Org, Email: "bob@example.com", Teams: []string{"crew", "crew"}}, 0)
	iamtest.Check(t, err)
	_, late, err := h.People.Invite(ctx, eve, people.Invitation{Org: h.Org, Email: "robert@example.com", Teams: []string{"crew"}}, 0)
	iamtest.Check(t, err)
	bob := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "bob"}}
	m, err := h.People.Accept(ctx, bob, code)
	iamtest.Check(t, err)
	if strings.Join(m.Teams, " ") != "crew" {
		t.Errorf("%+v", m)
	}
	iamtest.Check(t, iamtest.Second(h.Credentials.RotateToken(ctx, bob, auth.Principal{Org: h.Org, Kind: auth.Device, ID: "t:d"}, credentials.Rotation{})))
	iamtest.WantCode(t, iamtest.Second(h.Devices.CreateGroup(ctx, bob, records.Group{Org: h.Org, ID: "x", Description: "\x00"})), errs.Invalid)
	all, err := h.Members.TeamMembers(ctx, eve, h.Org, "crew")
	iamtest.Check(t, err)
	if len(all) != 1 || all[0].Person != "bob" {
		t.Errorf("%+v", all)
	}
	iamtest.Check(t, h.Members.RemoveMember(ctx, bob, h.Org, "bob"))
	if n := h.Count(t, "team_member"); n != 0 {
		t.Errorf("%d are left in teams", n)
	}
	// Who invited must be able to give it still, and the team must be there.
	role := "PD_READER_USER"
	_, err = h.Members.SetMember(ctx, h.Admin, h.Org, "eve", members.MemberChange{Role: &role})
	iamtest.Check(t, err)
	_, err = h.People.Accept(ctx, bob, late)
	iamtest.WantCode(t, err, errs.Unauthenticated)
	_, gone, err := h.People.Invite(ctx, h.Admin, people.Invitation{Org: h.Org, Email: "bob@example.com", Teams: []string{"crew"}}, 0)
	iamtest.Check(t, err)
	iamtest.Check(t, h.Members.DeleteTeam(ctx, h.Admin, h.Org, "crew"))
	_, err = h.People.Accept(ctx, bob, gone)
	iamtest.WantCode(t, err, errs.Unauthenticated)
}
