package console_test

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A route needs somebody who is signed in; routes.go says so.
var personRoute = regexp.MustCompile(`mux\.Handle\("(GET|POST) ?"?\+?([^",]+)"?, s\.(?:person|fileFor)\(`)

// personRoutes returns every route that needs somebody who is signed in.
func personRoutes(t *testing.T) (all [][2]string) {
	t.Helper()
	b, err := os.ReadFile("routes.go")
	must(t, err)
	named := strings.NewReplacer("authorizePath", "/authorize", "devicePath", "/device", "{$}", "", "{what}", "name", "{step}", "device", "{", "", "}", "")
	for _, m := range personRoute.FindAllStringSubmatch(string(b), -1) {
		all = append(all, [2]string{m[1], named.Replace(m[2])})
	}
	if want := strings.Count(string(b), "s.person(") + strings.Count(string(b), "s.fileFor("); len(all) != want || want < 10 {
		t.Fatalf("found %d of %d routes", len(all), want)
	}
	return all
}

// No page of a person is there for somebody else: who is nobody, whose session has
// ended, who belongs to another organisation.
func TestEveryPageRefusesStrangers(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx := context.Background()
	org := f.first.Org.ID
	const hidden = "hidden-boiler"
	_, _, err := f.registry.Devices.CreateDevice(ctx, f.admin, records.Device{Org: org, Type: f.first.Device.Type, ID: hidden})
	must(t, err)
	f.do(t, "GET", "/?org="+string(org)).is(t, http.StatusOK).says(t, hidden)

	// Somebody of another organisation, in the same browser.
	other, err := f.registry.Orgs.CreateOrg(ctx, f.admin, records.Org{Name: "Other", Profile: records.ProfileIoT2})
	must(t, err)
	_, code, err := f.registry.People.Invite(ctx, f.admin, people.Invitation{Org: other.ID, Email: "ann@example.com", Role: "owner"}, 0)
	must(t, err)
	owner := f.token
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/?org="+string(other.ID)).is(t, http.StatusOK)
	for _, r := range personRoutes(t) {
		if r[1] == "/sign-out" {
			continue
		}
		a := f.send(t, r[0], r[1]+"?org="+string(org), strings.NewReader("org="+string(org)), "Content-Type", "application/x-www-form-urlencoded")
		if strings.Contains(a.body, hidden) || strings.Contains(a.body, f.first.Org.Name) || a.status >= 500 {
			t.Errorf("%s %s shows another organisation: %d %s", r[0], r[1], a.status, a.body)
		}
	}

	// A session that has ended, and none.
	u, err := url.Parse(f.url)
	must(t, err)
	cookies := f.client.Jar.Cookies(u)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	if err := f.registry.People.SignOut(ctx, secret.New(owner)); err == nil {
		t.Error("the first session was there still")
	}
	for who, cookie := range map[string]string{"nobody": "", "a session that has ended": cookies[0].Name + "=" + cookies[0].Value} {
		for _, r := range personRoutes(t) {
			a := f.do(t, r[0], r[1], "Cookie", cookie)
			if a.status != http.StatusUnauthorized && !strings.HasPrefix(a.header.Get("Location"), "/sign-in") {
				t.Errorf("%s %s for %s: %d %s", r[0], r[1], who, a.status, a.body)
			}
		}
	}
}

// A session that somebody else put into the browser is not the one that a sign-in
// begins.
func TestSessionIsNotGiven(t *testing.T) {
	f := start(t)
	const given = "__Host-keepmq=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
	a := f.do(t, "POST", "/sign-in/"+f.first.ConsoleCode.Reveal(), "Cookie", given).is(t, http.StatusSeeOther)
	if c := a.header.Get("Set-Cookie"); !strings.HasPrefix(c, "__Host-keepmq=") || strings.HasPrefix(c, given) {
		t.Errorf("the sign-in gives the cookie %q", c)
	}
	f.client.Jar = nil
	f.do(t, "GET", "/account", "Cookie", given).is(t, http.StatusUnauthorized)
}
