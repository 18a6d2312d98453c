package console_test

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An API key is made with its rights, and its token is shown once; what is done with it
// holds at once.
func TestKeys(t *testing.T) {
	f := start(t)
	f.do(t, "GET", "/keys").is(t, http.StatusUnauthorized)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	of := func(more ...string) url.Values {
		q := url.Values{"org": {string(org)}}
		for i := 0; i < len(more); i += 2 {
			q.Add(more[i], more[i+1])
		}
		return q
	}
	checkPage(t, "/keys/new", f.do(t, "GET", "/keys/new?"+of().Encode()).is(t, 200).body)
	_, err := f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: org, ID: "hall"})
	must(t, err)
	f.post(t, "/keys/new", of("name", "x", "days", "a week")).is(t, http.StatusUnprocessableEntity).says(t, "1 to 3660 days")
	f.post(t, "/keys/new", of("name", "x", "days", "0", "role", "none")).is(t, http.StatusUnprocessableEntity)
	a := f.post(t, "/keys/new", of("name", "<b>Dashboard", "days", "30", "role", "PD_STANDARD_APP", "limited", "yes", "group", "hall")).is(t, 200).says(t, "&lt;b&gt;Dashboard")
	checkPage(t, "/keys/new", a.body)
	m := regexp.MustCompile(`<code>(a-[a-z0-9]+-[a-z0-9]{10})</code>(?s:.*?)<code>([A-Za-z0-9]{32})</code>`).FindStringSubmatch(a.body)
	if m == nil {
		t.Fatalf("no key and token on the page: %s", a.body)
	}
	key, token := m[1], m[2]
	made, err := f.registry.Applications.Application(ctx, f.admin, org, key)
	must(t, err)
	if made.Role != "PD_STANDARD_APP" || !made.Limited || len(made.Groups) != 1 {
		t.Errorf("made %+v", made)
	}
	expiry := time.Now().UTC().AddDate(0, 0, 30).Format(time.DateOnly)
	a = f.do(t, "GET", "/keys?"+of().Encode()).is(t, 200)
	a.says(t, "&lt;b&gt;Dashboard").says(t, "valid until <time").says(t, ">"+expiry).says(t, "some devices")
	checkPage(t, "/keys", a.body)
	if a = f.do(t, "GET", "/keys/one?"+of("key", key).Encode()).is(t, 200); strings.Contains(a.body, token) {
		t.Error("the token is shown again")
	}

	good := func(token string) bool {
		_, err := f.registry.Verifier.Verify(ctx, auth.Credentials{ClientID: "a:" + string(org) + ":x", HasUsername: true, Username: key, HasPassword: true, Password: secret.New(token),
			Remote: netip.MustParseAddrPort("192.0.2.1:1883")})
		return err == nil
	}
	change := func(what string, more ...string) answer {
		t.Helper()
		a := f.post(t, "/keys/one/"+what, of(append(more, "key", key)...)).is(t, http.StatusSeeOther)
		return f.do(t, "GET", a.header.Get("Location")).is(t, 200)
	}
	if !good(token) {
		t.Fatal("the token that was shown is not good")
	}
	if change("disable").says(t, "It is disabled").says(t, "Enable it"); good(token) {
		t.Error("a disabled key is let in")
	}
	if change("enable"); !good(token) {
		t.Error("an enabled key is not let in")
	}
	change("rights", "role", "PD_STANDARD_APP")
	if now, err := f.registry.Applications.Application(ctx, f.admin, org, key); err != nil || now.Limited {
		t.Errorf("%+v, %v", now, err)
	}
	next := regexp.MustCompile(`<code>([A-Za-z0-9]{32})</code>`).FindStringSubmatch(f.post(t, "/keys/one/rotate", of("key", key, "hours", "0")).is(t, 200).body)
	if next == nil || good(token) || !good(next[1]) {
		t.Errorf("after the token was changed: %v", next)
	}
	f.post(t, "/keys/one/eat", of("key", key)).is(t, 404)
	f.post(t, "/keys/one/disable", of("key", key+"x")).is(t, 404)
	change("delete").says(t, "Deleted")
	f.do(t, "GET", "/keys/one?"+of("key", key).Encode()).is(t, 404)
}
