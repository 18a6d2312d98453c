package members_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestRoleHolders(t *testing.T) {
	h := iamtest.NewHeld(t)
	ctx := t.Context()
	_, err := h.Members.PutRole(ctx, h.Admin, records.Role{Org: h.Org, Name: "night-shift", Set: rbac.Of(rbac.RoleRead, rbac.DeviceRead)})
	iamtest.Check(t, err)
	h.NewPerson(t, "bob")
	bob := h.Join(t, h.Org, "bob", "night-shift")
	_, err = h.Members.PutTeam(ctx, h.Admin, records.Team{Org: h.Org, ID: "crew", Role: "night-shift"})
	iamtest.Check(t, err)
	_, _, err = h.People.Invite(ctx, h.Admin, people.Invitation{Org: h.Org, Email: "eve@example.com", Role: "night-shift"}, 0)
	iamtest.Check(t, err)
	_, _, err = h.Applications.CreateApplication(ctx, h.Admin, records.Application{Org: h.Org, Name: "dashboard", Role: "night-shift"})
	iamtest.Check(t, err)

	all, err := h.Members.RoleHolders(ctx, h.Admin, h.Org, "night-shift")
	iamtest.Check(t, err)
	seen := map[string]string{}
	for _, x := range all {
		seen[x.Kind] = x.Name
	}
	if len(all) != 4 || seen[members.HolderMember] != "bob" || seen[members.HolderInvitation] != "eve@example.com" || seen[members.HolderApplication] != "dashboard" {
		t.Errorf("holders %+v", all)
	}
	counts := func(a iam.Actor) map[string]int {
		all, err := h.Members.RoleCounts(ctx, a, h.Org)
		iamtest.Check(t, err)
		n := map[string]int{}
		for _, c := range all {
			n[c.Role+" "+c.Kind] = c.Count
		}
		return n
	}
	if n := counts(h.Admin); n["night-shift member"] != 1 || n["night-shift team"] != 1 || n["PD_DEVELOPER_USER member"] != 1 {
		t.Errorf("counts %v", n)
	}
	// Who may see roles, but neither people nor API keys, learns of none.
	if n := counts(bob); len(n) != 0 {
		t.Errorf("bob sees %v", n)
	}
	// h.member sees API keys, and no people.
	if n := counts(h.Member); n["night-shift API key"] != 1 || n["night-shift member"] != 0 {
		t.Errorf("a developer sees %v", n)
	}
	h.NewPerson(t, "carl")
	stranger := h.Join(t, h.NewOrg(t, records.ProfilePlain), "carl", rbac.Owner)
	_, err = h.Members.RoleHolders(ctx, stranger, h.Org, "night-shift")
	iamtest.WantCode(t, err, errs.NotFound)
	_, err = h.Members.RoleCounts(ctx, stranger, h.Org)
	iamtest.WantCode(t, err, errs.NotFound)
}

// An organisation sees of its people whether they have a second factor, and their
// address only once they have proved that it is theirs.
func TestMemberShowsWhatIsProved(t *testing.T) {
	h := iamtest.NewHeld(t)
	iamtest.Check(t, h.Exec(t, `UPDATE person SET email = 'ann@example.com' WHERE id = 'ann'`))
	ann := func() records.Member {
		t.Helper()
		m, err := h.Members.Member(t.Context(), h.Admin, h.Org, "ann")
		iamtest.Check(t, err)
		return m
	}
	if m := ann(); m.Email != "" || m.SecondFactor || m.Provided {
		t.Errorf("before: %+v", m)
	}
	iamtest.Check(t, h.Exec(t, `UPDATE person SET confirmed = TRUE WHERE id = 'ann'`))
	iamtest.Check(t, h.Exec(t, `INSERT INTO person_totp (person, id, name, secret, created_at) VALUES ('ann', '1', 'phone', '', 1)`))
	if m := ann(); m.Email != "ann@example.com" || m.SecondFactor {
		t.Errorf("a factor that is not confirmed counts: %+v", m)
	}
	iamtest.Check(t, h.Exec(t, `UPDATE person_totp SET confirmed = TRUE`))
	if m := ann(); !m.SecondFactor {
		t.Errorf("after: %+v", m)
	}
}
