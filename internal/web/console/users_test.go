package console_test

import (
	"context"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/records"
)

// changing returns what posts a change of something to path, and follows where it leads.
func (f *fixture) changing(t *testing.T, path string, of url.Values) func(what string, more ...string) answer {
	return func(what string, more ...string) answer {
		t.Helper()
		q := url.Values{}
		for k, v := range of {
			q[k] = v
		}
		for i := 0; i < len(more); i += 2 {
			q.Set(more[i], more[i+1])
		}
		a := f.post(t, path+what, q)
		if a.status == http.StatusSeeOther {
			return f.do(t, "GET", a.header.Get("Location"))
		}
		return a
	}
}

// An MQTT user is made with its rules, which are tried on its page.
func TestUsers(t *testing.T) {
	f := start(t)
	f.do(t, "GET", "/users").is(t, http.StatusUnauthorized)
	f.signIn(t)
	ctx := context.Background()
	f.do(t, "GET", "/users").is(t, 200).says(t, "No MQTT users yet")
	_, err := f.registry.Orgs.CreateOrg(ctx, f.admin, records.Org{ID: "plain0", Name: "<b>Home", Profile: records.ProfilePlain})
	must(t, err)
	of := url.Values{"org": {"plain0"}}
	f.do(t, "GET", "/users?org=plain0").is(t, 200).says(t, "No MQTT users yet")
	checkPage(t, "/users/new", f.do(t, "GET", "/users/new?org=plain0").is(t, 200).says(t, "allow write home/%u/#").body)
	make := f.changing(t, "/users/new", of)
	make("", "name", "anna", "rules", "let write a").is(t, http.StatusUnprocessableEntity).says(t, "Line 1").says(t, "let write a")
	make("", "name", "an\u200bna", "rules", "").is(t, http.StatusUnprocessableEntity)
	a := make("", "name", "anna", "rules", "allow write home/%u/#\nallow read home/#").is(t, 200).says(t, "plain0/anna")
	if !regexp.MustCompile(`<code>[A-Za-z0-9]{32}</code>`).MatchString(a.body) {
		t.Errorf("no password on the page: %s", a.body)
	}
	a = f.do(t, "GET", "/users?org=plain0&name=an").is(t, 200).says(t, ">anna</a>").says(t, "allow read home/#")
	checkPage(t, "/users", a.body)
	for _, name := range []string{"b", "an%2F"} {
		f.do(t, "GET", "/users?org=plain0&name="+name).is(t, 200).says(t, "No matching users")
	}

	of.Set("name", "anna")
	for query, want := range map[string]string{
		"&action=publish&topic=home/anna/x":                   ">yes</span>",
		"&action=publish&topic=home/ben/x":                    ">no</span>",
		"&action=subscribe&topic=home/%23":                    "allow subscribe home/#",
		"&action=subscribe&topic=%23":                         "No rule matches",
		"&action=publish&topic=home/%23":                      `class="wrong"`,
		"&action=publish&topic=home/anna/x&client=anybody-is": ">yes</span>",
	} {
		a := f.do(t, "GET", "/users/one?"+of.Encode()+query).is(t, 200).says(t, want)
		checkPage(t, query, a.body)
	}
	change := f.changing(t, "/users/one/", of)
	change("rules", "rules", "deny write home/anna/secret").is(t, 200).says(t, "Saved").says(t, "deny write home/anna/secret")
	change("rules", "rules", "deny").is(t, http.StatusUnprocessableEntity).says(t, "Line 1")
	change("clients", "clients", "phone\ntablet").is(t, 200).says(t, "(2)")
	change("disable").is(t, 200).says(t, "Enable it")
	change("enable").is(t, 200).says(t, "Disable it")
	change("rotate", "hours", "0").is(t, 200).says(t, "The new password")
	change("eat").is(t, 404)
	change("delete").is(t, 200).says(t, "Deleted")
	change("disable").is(t, 404)
}

// The rules for everybody are changed and tried on a page of their own.
func TestRulesForEverybody(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx := context.Background()
	_, err := f.registry.Orgs.CreateOrg(ctx, f.admin, records.Org{ID: "plain0", Profile: records.ProfilePlain})
	must(t, err)
	_, _, err = f.registry.Users.CreateUser(ctx, f.admin, records.User{Org: "plain0", Name: "anna", Rules: []records.Rule{{Action: "publish", Filter: "a"}}})
	must(t, err)
	change := f.changing(t, "/users/rules", url.Values{"org": {"plain0"}})
	change("", "rules", "deny").is(t, http.StatusUnprocessableEntity).says(t, "Line 1")
	change("", "rules", "allow read news/#").is(t, 200).says(t, "Saved").says(t, "allow read news/#")
	a := f.do(t, "GET", "/users/rules?org=plain0&user=anna&action=receive&topic=news/today").is(t, 200).says(t, ">yes</span>").says(t, "news/#")
	checkPage(t, "/users/rules", a.body)
	f.do(t, "GET", "/users/rules?org=plain0&user=ben&action=receive&topic=news/today").is(t, 200).says(t, "not found")
	f.do(t, "GET", "/users/rules?org="+string(f.first.Org.ID)).is(t, 200) // every organisation can have them
}

// In a home users have roles.
func TestUsersOfAHome(t *testing.T) {
	f := start(t)
	f.signIn(t)
	_, err := f.registry.Orgs.CreateOrg(context.Background(), f.admin, records.Org{ID: "home00", Profile: records.ProfileHome})
	must(t, err)
	of := url.Values{"org": {"home00"}, "name": {"hue"}}
	f.changing(t, "/users/new", of)("", "role", "provider").is(t, 200).says(t, "home00/hue")
	a := f.changing(t, "/users/one/", of)("role", "role", "bridge").is(t, 200).says(t, `<option value="bridge" selected>`)
	if strings.Contains(a.body, `name="rules"`) || strings.Contains(a.body, `name="clients"`) {
		t.Error("a user of a home is asked for rules")
	}
}

func TestUserMetadata(t *testing.T) {
	t.Parallel()
	f := inPlant(t)
	form := url.Values{"org": {"plant1"}, "name": {"plc"}, "metadata": {"site"}}
	f.post(t, "/users/new", form).is(t, http.StatusUnprocessableEntity).says(t, "a key and a value")
	form.Set("metadata", "site = graz\nfloor = 2")
	f.post(t, "/users/new", form).is(t, http.StatusOK).says(t, "site = graz</code>")
	change := f.changing(t, "/users/one/", url.Values{"org": {"plant1"}, "name": {"plc"}})
	change("metadata", "before.metadata", "site = graz", "metadata", "site = linz").says(t, "site = linz</code>").says(t, "floor = 2</code>")
}
