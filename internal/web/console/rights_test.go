package console_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A grantsFixture is a signed-in console whose organisation has the group "hall".
type grantsFixture struct{ *fixture }

func startGrants(t *testing.T) grantsFixture {
	f := start(t)
	f.signIn(t)
	_, err := f.registry.Devices.CreateGroup(t.Context(), f.admin, records.Group{Org: f.first.Org.ID, ID: "hall"})
	require.OK(t, err)
	return grantsFixture{f}
}

// submit posts fields, written as a query string.
func (f grantsFixture) submit(t *testing.T, path, fields string) answer {
	t.Helper()
	values, err := url.ParseQuery(fields + "&org=" + string(f.first.Org.ID))
	require.OK(t, err)
	return f.post(t, path, values)
}

func TestTickedGroupsLimitEveryForm(t *testing.T) {
	f := startGrants(t)
	ctx, org := t.Context(), f.first.Org.ID
	person, key := f.joined(t, "Ann", "member"), f.first.Application.Key

	// Each form submits its choice of devices, and returns what was stored.
	forms := map[string]func(name, devices string) (bool, []string){
		"invitation": func(name, devices string) (bool, []string) {
			email := name + "@example.com"
			f.submit(t, "/members/invite", "role=member&days=7&email="+email+"&"+devices).is(t, http.StatusOK)
			all, err := f.registry.People.Invitations(ctx, f.admin, org)
			require.OK(t, err)
			i := all[slices.IndexFunc(all, func(i people.Invitation) bool { return i.Email == email })]
			return i.Limited, i.Groups
		},
		"member": func(_, devices string) (bool, []string) {
			f.submit(t, "/members/"+person, "do=save&role=member&"+devices).is(t, http.StatusSeeOther)
			m, err := f.registry.Members.Member(ctx, f.admin, org, person)
			require.OK(t, err)
			return m.Limited, m.Groups
		},
		"team": func(name, devices string) (bool, []string) {
			f.submit(t, "/teams/new", "do=save&role=member&name="+name+"&"+devices).is(t, http.StatusSeeOther)
			team, err := f.registry.Members.Team(ctx, f.admin, org, name)
			require.OK(t, err)
			return team.Limited, team.Groups
		},
		"new key": func(name, devices string) (bool, []string) {
			f.submit(t, "/keys/new", "role=PD_STANDARD_APP&days=0&name="+name+"&"+devices).is(t, http.StatusOK)
			all, _, err := f.registry.Applications.Applications(ctx, f.admin, org, iam.Page{})
			require.OK(t, err)
			listed := all[slices.IndexFunc(all, func(a records.Application) bool { return a.Name == name })]
			a, err := f.registry.Applications.Application(ctx, f.admin, org, listed.Key)
			require.OK(t, err)
			return a.Limited, a.Groups
		},
		"key": func(_, devices string) (bool, []string) {
			f.submit(t, "/keys/one/rights", "role=PD_STANDARD_APP&key="+key+"&"+devices).is(t, http.StatusSeeOther)
			a, err := f.registry.Applications.Application(ctx, f.admin, org, key)
			require.OK(t, err)
			return a.Limited, a.Groups
		},
	}
	for form, submit := range forms {
		for _, c := range []struct {
			name, devices string
			limited       bool
			groups        string
		}{
			{"group-alone", "group=hall", true, "hall"},
			{"all", "limited=yes&all=yes", false, ""},
			{"all-and-group", "limited=yes&all=yes&group=hall", true, "hall"},
			{"nothing", "limited=yes", true, ""},
		} {
			limited, groups := submit(c.name, c.devices)
			if limited != c.limited || strings.Join(groups, " ") != c.groups {
				t.Errorf("%s, %s: limited is %v, with the groups %v", form, c.name, limited, groups)
			}
		}
	}
}

// A form that is shown again must not fall back to all devices.
func TestFormsKeepTheirTicks(t *testing.T) {
	f := startGrants(t)
	person := f.joined(t, "Ann", "member")
	for path, fields := range map[string]string{
		"/members/invite":    "role=member&days=7&email=ann@example.com", // succeeds, and offers the next one
		"/members/" + person: "do=save&role=member&until=soon",
		"/teams/new":         "do=save&role=member&name=not+a+name",
		"/keys/new":          "role=PD_STANDARD_APP&days=soon",
		"/keys/one/rights":   "role=none&key=" + f.first.Application.Key,
	} {
		a := f.submit(t, path, fields+"&limited=yes&group=hall")
		a.says(t, `name="group" value="hall" checked>`).says(t, `name="all" value="yes">`)
	}
}

func TestLimitIsShownWithoutAnyGroup(t *testing.T) {
	f := start(t)
	f.signIn(t)
	person := f.joined(t, "Ann", "member")
	_, err := f.registry.Members.SetMember(t.Context(), f.admin, f.first.Org.ID, person, members.MemberChange{Limited: new(true)})
	require.OK(t, err)
	a := f.do(t, "GET", "/members/"+person+"?org="+string(f.first.Org.ID))
	a.says(t, `name="limited" value="yes">`).says(t, `name="all" value="yes">`)
}

func TestTeamDoesNotUndoALimitUnnoticed(t *testing.T) {
	f := startGrants(t)
	f.submit(t, "/teams/new", "do=save&role=member&name=everyone").is(t, http.StatusSeeOther)
	f.submit(t, "/teams/new", "do=save&role=member&name=crew&group=hall").is(t, http.StatusSeeOther)

	const invitation = "role=member&days=7&email=ann@example.com&group=hall"
	refused := f.submit(t, "/members/invite", invitation+"&team=everyone").is(t, http.StatusUnprocessableEntity)
	refused.says(t, "would give an invited person all devices").says(t, `name="beyond_groups"`)
	f.submit(t, "/members/invite", invitation+"&team=crew").is(t, http.StatusOK)

	person := f.joined(t, "Bob", "member")
	f.submit(t, "/teams/named/everyone", "do=in&person="+person).is(t, http.StatusSeeOther)
	const limit = "do=save&role=member&group=hall"
	f.submit(t, "/members/"+person, limit).is(t, http.StatusUnprocessableEntity).says(t, `name="beyond_groups"`)
	saved := f.submit(t, "/members/"+person, limit+"&beyond_groups=yes").is(t, http.StatusSeeOther)
	f.do(t, "GET", saved.header.Get("Location")).says(t, "all devices through the team everyone")

	f.submit(t, "/teams/named/everyone", "do=out&person="+person).is(t, http.StatusSeeOther)
	f.submit(t, "/teams/named/everyone", "do=in&person="+person).is(t, http.StatusUnprocessableEntity).says(t, `name="beyond_groups"`)
	f.submit(t, "/teams/named/everyone", "do=in&beyond_groups=yes&person="+person).is(t, http.StatusSeeOther)
}

func TestTypedNetworksAreNotIgnored(t *testing.T) {
	f := startGrants(t)
	const path, ranges = "/settings/networks", "&ranges=192.0.2.0/24"
	f.submit(t, path, "mode=off"+ranges).is(t, http.StatusUnprocessableEntity).says(t, "has no effect")
	f.submit(t, path, "do=set&mode=off"+ranges).is(t, http.StatusUnprocessableEntity)
	f.submit(t, path, "do=set&mode=deny"+ranges).is(t, http.StatusSeeOther)
	f.submit(t, path, "do=set&mode=off"+ranges).is(t, http.StatusSeeOther)
}

func TestClearingTheLastRightGrantsNothing(t *testing.T) {
	f := startGrants(t)
	ctx := t.Context()
	f.submit(t, "/roles/new", "name=shift&permission=device:read").is(t, http.StatusSeeOther)
	f.submit(t, "/roles/named/shift", "do=save").is(t, http.StatusUnprocessableEntity)
	roles, err := f.registry.Members.Roles(ctx, f.admin, f.first.Org.ID)
	require.OK(t, err)
	shift := roles[slices.IndexFunc(roles, func(r records.Role) bool { return r.Name == "shift" })]
	if !rbac.Of(rbac.DeviceRead).Covers(shift.Set) {
		t.Errorf("a role without ticks has %s", shift.Set)
	}

	plain, err := f.registry.Orgs.CreateOrg(ctx, f.admin, records.Org{Name: "Plain", Profile: "plain"})
	require.OK(t, err)
	form := url.Values{"org": {string(plain.ID)}, "name": {"ann"}, "rules": {"allow publish hall/#"}}
	f.post(t, "/users/new", form).is(t, http.StatusOK)
	form.Set("rules", "")
	f.post(t, "/users/one/rules", form).is(t, http.StatusSeeOther)
	user, err := f.registry.Users.User(ctx, f.admin, plain.ID, "ann")
	require.OK(t, err)
	if len(user.Rules) > 0 {
		t.Errorf("a user without rules has %v", user.Rules)
	}
}
