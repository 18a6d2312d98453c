package cloudmqtt

import (
	"context"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

var placeholder = regexp.MustCompile(`\{[^}]*\}`)

// Every route refuses whoever is nobody, an API key that was disabled, and one that
// may do everything but what the route takes; and a key of another organisation neither
// sees nor changes anything of ours.
func TestEveryRouteRefusesStrangers(t *testing.T) {
	f, ctx := start(t), context.Background()
	rules := []records.Rule{{Action: "publish", Filter: "secretive"}}
	_, _, err := f.registry.Users.CreateUserWith(ctx, root, records.User{Org: f.ours, Name: "secretive", Rules: rules}, secret.New("of-nobody-else"))
	must(t, err)
	must(t, f.registry.Users.SetOrgRules(ctx, root, f.ours, rules))
	stranger, _ := f.key(t, f.theirs, rbac.All)
	disabled, key := f.key(t, f.ours, rbac.All)
	must(t, f.registry.Applications.SetApplicationDisabled(ctx, root, f.ours, key, true))
	good, _ := f.key(t, f.ours, rbac.All)
	routes := (&server{}).routes()
	for _, r := range routes {
		path, where := ofInstance+placeholder.ReplaceAllString(r.Path, "secretive"), r.Method+" "+r.Path
		without, _ := f.key(t, f.ours, rbac.All.Without(r.Needs))
		for name, x := range map[string]struct {
			word string
			want int
		}{
			"nobody": {"", 401}, "a disabled key": {disabled, 401}, "a key without " + r.Needs.String(): {without, 403},
			"a key without its token": {key, 401}, "our key with their token": {key + stranger[strings.LastIndex(stranger, "-"):], 401},
			"a token without its key": {good[strings.LastIndex(good, "-")+1:], 401}, "an administrator": {f.admin, 401},
		} {
			if a := f.ask(t, x.word, r.Method, path, "not even JSON"); a.status != x.want {
				t.Errorf("%s as %s: %d %s", where, name, a.status, a.body)
			}
		}
		if a := f.ask(t, stranger, "GET", path, ""); strings.Contains(a.body, "secretive") && a.status != 404 {
			t.Errorf("GET %s as another organisation's key: %d %s", path, a.status, a.body)
		}
	}
	for _, r := range routes {
		path := ofInstance + placeholder.ReplaceAllString(r.Path, "secretive")
		for _, body := range []string{"{}", `{"username":"secretive","password":"a-new-password"}`, `{"username":"secretive","topic":"secretive","read":true}`, `{"topic":"secretive"}`} {
			if a := f.ask(t, stranger, r.Method, path, body); a.status >= 500 {
				t.Errorf("%s %s as another organisation's key: %d %s", r.Method, path, a.status, a.body)
			}
		}
	}
	if f.grant(t, f.ours, "secretive", "of-nobody-else") == nil {
		t.Error("another organisation's key has changed a password of ours")
	}
	f.ask(t, good, "GET", ofInstance+"/acl", "").is(t, 200).says(t, `{"items":[{"id":1,"type":"pattern","pattern":"secretive","read":false,"write":true,"user":null},`+
		`{"id":2,"type":"topic","pattern":"secretive","read":false,"write":true,"user":"secretive"}]}`)
	for _, told := range f.restarted {
		if !strings.HasPrefix(told, string(f.theirs)) {
			t.Errorf("the broker was told: %s", told)
		}
	}
	for _, r := range (&server{}).accountRoutes() {
		path := ofAccount + placeholder.ReplaceAllString(r.Path, string(f.ours))
		for word, want := range map[string]int{"": 401, good: 401, "no-session": 401} {
			if a := f.ask(t, word, r.Method, path, `{"name":"x"}`); a.status != want || !r.Admin {
				t.Errorf("%s %s with %q: %d %s", r.Method, path, word, a.status, a.body)
			}
		}
	}
}

// The word alone tells who it is: not a user name, and no page of somebody else's that
// a browser shows.
func TestHowTheKeyIsGiven(t *testing.T) {
	f := start(t)
	word, key := f.key(t, f.ours, rbac.All)
	r := httptest.NewRequest("GET", ofInstance+"/user", nil)
	r.SetBasicAuth(key, strings.TrimPrefix(word, key+"-"))
	f.do(t, r).is(t, 401)
	r = httptest.NewRequest("POST", ofInstance+"/instance/reset", nil)
	r.SetBasicAuth("", word)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	f.do(t, r).is(t, 403)
	r.Header.Del("Sec-Fetch-Site")
	f.do(t, r).is(t, 204)
	if len(f.restarted) != 1 || f.restarted[0] != "ours00 true" {
		t.Errorf("the broker was told %q", f.restarted)
	}
	f.ask(t, word, "GET", "/cloudmqtt/other", "").is(t, 404)
	f.ask(t, word, "PATCH", ofInstance+"/user", "{}").is(t, 405)
}

// What breaks inside is in the log alone.
func TestInternalErrorsStayInside(t *testing.T) {
	f := start(t)
	word, _ := f.key(t, f.ours, rbac.All)
	must(t, f.db.Close())
	a := f.ask(t, word, "GET", ofInstance+"/user", "").is(t, 503)
	if strings.Contains(a.body, "sql") || strings.Contains(a.body, "closed") || !strings.Contains(f.log.String(), a.header.Get("X-Request-Id")) {
		t.Errorf("%s\n%s", a.body, f.log)
	}
}

// An organisation is asked about as often as its limit says, whichever API it is.
func TestRequestRate(t *testing.T) {
	f := start(t)
	ours, _ := f.key(t, f.ours, rbac.All)
	theirs, _ := f.key(t, f.theirs, rbac.All)
	_, err := f.registry.Limits.SetOrgLimits(context.Background(), root, f.ours, map[string]any{"org.request_rate": 1})
	must(t, err)
	refused := 0
	for range 50 { // two at once, and then one a second
		a := f.ask(t, ours, "GET", ofInstance+"/user", "")
		if a.status != 200 {
			refused++
			if a.is(t, 429); a.header.Get("Retry-After") == "" {
				t.Errorf("it does not say when to ask again: %v", a.header)
			}
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
	f.ask(t, theirs, "GET", ofInstance+"/user", "").is(t, 200)
}
