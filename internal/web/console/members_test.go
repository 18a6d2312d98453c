package console_test

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// joined makes somebody a member of the first organisation and returns their id.
func (f *fixture) joined(t *testing.T, name, role string) string {
	t.Helper()
	ctx := context.Background()
	email := strings.ToLower(strings.ReplaceAll(name, " ", ".")) + "@example.org"
	_, code, err := f.registry.People.Invite(ctx, f.admin, people.Invitation{Org: f.first.Org.ID, Email: email, Role: role}, 0)
	must(t, err)
	_, a, err := f.registry.People.Enter(ctx, code, name, people.ForConsole, "", "")
	must(t, err)
	return a.Principal.ID
}

var joinLink = regexp.MustCompile(`<code>https://[^/]+(/join/[^<]+)</code>`)

// Somebody is invited with a link, joins with it, is given another role, suspended, let
// in again and removed.
func TestMembers(t *testing.T) {
	f := start(t)
	f.do(t, "GET", "/members").is(t, http.StatusUnauthorized)
	f.signIn(t)
	org := string(f.first.Org.ID)
	post := func(path string, values ...string) answer {
		t.Helper()
		v := url.Values{"org": {org}}
		for i := 0; i+1 < len(values); i += 2 {
			v.Add(values[i], values[i+1])
		}
		return f.post(t, path, v)
	}
	a := f.do(t, "GET", "/members/invite?org="+org).is(t, 200).says(t, "Create the link").says(t, "<option value=\"viewer\" selected>")
	checkPage(t, "invite", a.body)
	post("/members/invite", "email", "ann", "role", "auditor", "days", "7").is(t, 422).says(t, "address like").says(t, `value="ann"`)
	post("/members/invite", "email", "ann@example.com", "role", "auditor", "days", "99").is(t, 422).says(t, "1 to 30 days")
	a = post("/members/invite", "email", "ann@example.com", "role", "auditor", "days", "7").is(t, 200)
	link := joinLink.FindStringSubmatch(a.body)
	if link == nil {
		t.Fatalf("no link on the page: %s", a.body)
	}
	a = f.do(t, "GET", "/members?org="+org).is(t, 200).says(t, "ann@example.com").says(t, "shared as a link").says(t, "One person belongs")
	checkPage(t, "members", a.body)
	if strings.Contains(a.body, link[1]) {
		t.Error("the list shows the link again")
	}
	_, _, err := f.registry.People.Enter(context.Background(), secret.New(strings.TrimPrefix(link[1], "/join/")), "<b>Ann</b>", people.ForConsole, "", "")
	must(t, err)
	a = f.do(t, "GET", "/members?org="+org).is(t, 200).says(t, "&lt;b&gt;Ann").says(t, "2 people belong")
	ann := regexp.MustCompile(`/members/([0-9a-f-]{36})\?org=[^"]+">&lt;b&gt;Ann`).FindStringSubmatch(a.body)
	if ann == nil {
		t.Fatalf("nothing leads to Ann: %s", a.body)
	}
	at := "/members/" + ann[1]
	a = f.do(t, "GET", at+"?org="+org).is(t, 200).says(t, `<option value="auditor" selected>`)
	checkPage(t, at, a.body)
	post(at, "do", "save", "role", "manager", "until", "2099-12-31").is(t, http.StatusSeeOther)
	m, err := f.registry.Members.Member(context.Background(), f.admin, f.first.Org.ID, ann[1])
	if err != nil || m.Role != rbac.Manager || m.Expires.Format("2006-01-02 15:04") != "2100-01-01 00:00" {
		t.Fatalf("member %+v, %v", m, err)
	}
	f.do(t, "GET", at+"?done=saved&org="+org).is(t, 200).says(t, `value="2099-12-31"`).says(t, "Saved.")
	post(at, "do", "save", "role", "none", "until", "").is(t, 422).says(t, "not found")
	post(at, "do", "save", "role", "member", "until", "soon").is(t, 422).says(t, "such as 2027-01-31")
	post(at, "do", "suspend").is(t, http.StatusSeeOther)
	f.do(t, "GET", at+"?org="+org).is(t, 200).says(t, "Restore access")
	post(at, "do", "resume").is(t, http.StatusSeeOther)
	post(at, "do", "nothing").is(t, 404)
	post(at, "do", "remove").is(t, http.StatusSeeOther)
	f.do(t, "GET", at+"?org="+org).is(t, 404)

	me := "/members/" + f.first.Administrator.ID
	post(me, "do", "remove").is(t, 422).says(t, "would have no owner")
	post(me, "do", "save", "role", "auditor").is(t, 422).says(t, "would have no owner")
	post("/members", "do", "need").is(t, 422).says(t, "Add a second factor yourself first")
	post("/members", "do", "nothing").is(t, 404)
	post("/members", "do", "withdraw", "id", "x").is(t, 422)
}

// A reader of the members gets no form, and nothing of what a form would do.
func TestMembersForWhoMayNotChangeThem(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org, owner := string(f.first.Org.ID), f.first.Administrator.ID
	_, code, err := f.registry.People.Invite(context.Background(), f.admin, people.Invitation{Org: f.first.Org.ID, Email: "a@example.com", Role: "auditor"}, 0)
	must(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
	for _, path := range []string{"/members", "/members/" + owner, "/teams", "/roles", "/roles/named/owner"} {
		a := f.do(t, "GET", path+"?org="+org).is(t, 200)
		_, main, _ := strings.Cut(a.body, "<main")
		if strings.Contains(main, "<form") || strings.Contains(main, "class=\"button") {
			t.Errorf("%s offers an auditor what they may not do: %s", path, main)
		}
	}
	for path, do := range map[string]string{"/members/" + owner: "suspend", "/members": "free", "/teams/new": "save", "/roles/new": "save", "/members/invite": ""} {
		a := f.post(t, path, url.Values{"org": {org}, "do": {do}, "name": {"x"}, "role": {"auditor"}, "permission": {"org:read"}, "email": {"b@example.com"}, "days": {"7"}})
		if a.status != http.StatusUnprocessableEntity && a.status != http.StatusForbidden {
			t.Errorf("%s %s: %d", path, do, a.status)
		}
	}
	f.do(t, "GET", "/members/invite?org="+org).is(t, http.StatusForbidden)
	f.do(t, "GET", "/teams/new?org="+org).is(t, http.StatusForbidden)
	f.do(t, "GET", "/roles/new?org="+org).is(t, http.StatusForbidden)
}

func TestRoles(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	a := f.do(t, "GET", "/roles?org="+org).is(t, 200).says(t, "1 member").says(t, "Watson operator")
	checkPage(t, "roles", a.body)
	a = f.do(t, "GET", "/roles/new?like=auditor&org="+org).is(t, 200).says(t, `value="audit:read" checked`).says(t, `value="device:write">`)
	checkPage(t, "new role", a.body)
	form := url.Values{"org": {org}, "name": {"night-shift"}, "description": {"<i>nights</i>"}, "permission": {"device:read", "explain"}}
	f.post(t, "/roles/new", form).is(t, http.StatusSeeOther)
	f.post(t, "/roles/new", form).is(t, 422).says(t, "already")
	ann := f.joined(t, "Ann", "night-shift")
	f.do(t, "GET", "/roles?org="+org).is(t, 200).says(t, "night-shift").says(t, "&lt;i&gt;nights")
	path := "/roles/named/night-shift"
	a = f.do(t, "GET", path+"?org="+org).is(t, 200).says(t, `value="explain" checked`).says(t, "/members/"+ann)
	checkPage(t, path, a.body)
	f.post(t, path, url.Values{"org": {org}, "permission": {"device:read", "none"}}).is(t, 422).says(t, "no permission")
	f.post(t, path, url.Values{"org": {org}}).is(t, 422).says(t, "at least one")
	f.post(t, path, url.Values{"org": {org}, "permission": {"device:read"}}).is(t, http.StatusSeeOther)
	f.post(t, path, url.Values{"org": {org}, "do": {"delete"}}).is(t, 422).says(t, "is used by 1 members")
	must(t, f.registry.Members.RemoveMember(context.Background(), f.admin, f.first.Org.ID, ann))
	f.post(t, path, url.Values{"org": {org}, "do": {"delete"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", path+"?org="+org).is(t, 404)
	f.do(t, "GET", "/roles/named/owner?org="+org).is(t, 200).says(t, "the same in every organisation")
}

func TestTeams(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	ann := f.joined(t, "Ann", "auditor")
	post := func(path, do string, more ...string) answer {
		v := url.Values{"org": {org}, "do": {do}}
		for i := 0; i+1 < len(more); i += 2 {
			v.Add(more[i], more[i+1])
		}
		return f.post(t, path, v)
	}
	a := f.do(t, "GET", "/teams?org="+org).is(t, 200).says(t, "No teams yet")
	checkPage(t, "teams", a.body)
	a = f.do(t, "GET", "/teams/new?org="+org).is(t, 200)
	checkPage(t, "new team", a.body)
	post("/teams/new", "save", "name", "hall crew", "role", "member").is(t, 422).says(t, `value="hall crew"`)
	post("/teams/new", "save", "name", "hall-crew", "role", "member").is(t, http.StatusSeeOther)
	post("/teams/new", "save", "name", "hall-crew", "role", "owner").is(t, 422).says(t, "already")
	path := "/teams/named/hall-crew"
	a = f.do(t, "GET", path+"?org="+org).is(t, 200).says(t, `<option value="`+ann+`">Ann`)
	checkPage(t, path, a.body)
	post(path, "in", "person", ann).is(t, http.StatusSeeOther)
	post(path, "in", "person", "nobody").is(t, 422)
	f.do(t, "GET", path+"?org="+org).is(t, 200).says(t, "Remove Ann")
	f.do(t, "GET", "/teams?org="+org).is(t, 200).says(t, `<td data-label="Members">1</td>`)
	post(path, "out", "person", ann).is(t, http.StatusSeeOther)
	post(path, "save", "role", "none").is(t, 422).says(t, "not found")
	post(path, "delete").is(t, http.StatusSeeOther)
	f.do(t, "GET", path+"?org="+org).is(t, 404)
}

func TestRemovedMemberCannotUseASecondInvitation(t *testing.T) {
	f := start(t)
	f.signIn(t)
	invite := func(address string) string {
		_, code, err := f.registry.People.Invite(t.Context(), f.admin, people.Invitation{Org: f.first.Org.ID, Email: address, Role: "viewer"}, 0)
		must(t, err)
		return "/join/" + code.Reveal()
	}
	rosa := f.joined(t, "Rosa", "viewer")
	spare, other := invite("Rosa@example.org"), invite("other@example.com")
	must(t, f.registry.Members.RemoveMember(t.Context(), f.admin, f.first.Org.ID, rosa))
	f.do(t, "GET", spare).omits(t, "You are invited")
	f.do(t, "GET", other).says(t, "You are invited")
}
