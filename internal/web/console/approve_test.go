package console_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const pkceVerifier = "a-verifier-that-is-long-enough-for-anybody-who-asks"

func (f *fixture) authorizeQuery(t *testing.T) url.Values {
	t.Helper()
	admin := iam.Actor{Principal: f.admin.Principal, Admin: true}
	x, err := f.registry.OAuth.PutSignInApp(context.Background(), admin, oauth.SignInApp{Org: f.first.Org.ID, ID: "dash", Name: "<b>Dash</b>",
		Redirects: []string{"https://dash.example/cb?a=1"}, Permissions: []string{"device:read"}})
	must(t, err)
	sum := sha256.Sum256([]byte(pkceVerifier))
	return url.Values{"response_type": {"code"}, "client_id": {x.ClientID()}, "redirect_uri": {x.Redirects[0]}, "state": {"s&t"},
		"code_challenge": {base64.RawURLEncoding.EncodeToString(sum[:])}, "code_challenge_method": {"S256"}}
}

// sentTo returns where a page leads by itself.
func (a answer) sentTo(t *testing.T) *url.URL {
	t.Helper()
	_, to, ok := strings.Cut(a.header.Get("Refresh"), "0; url=")
	u, err := url.Parse(to)
	if !ok || err != nil || !strings.Contains(html.UnescapeString(a.body), `href="`+to+`"`) {
		t.Fatalf("leads to %q: %s", a.header.Get("Refresh"), a.body)
	}
	return u
}

func TestAuthorizePage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	q := f.authorizeQuery(t)
	page := f.do(t, "GET", "/authorize?"+q.Encode()).is(t, 200).says(t, "see devices and gateways").says(t, "&lt;b&gt;Dash").says(t, "<code>dash.example</code>")
	checkPage(t, "/authorize", strings.Replace(page.body, q.Get("redirect_uri"), "", 1)) // nothing is loaded from there

	q.Set("answer", "no")
	if to := f.post(t, "/authorize", q).is(t, 200).sentTo(t); to.Host != "dash.example" || to.Query().Get("error") != "access_denied" || to.Query().Get("state") != "s&t" || to.Query().Get("a") != "1" {
		t.Errorf("refused: %v", to)
	}
	q.Set("answer", "yes")
	to := f.post(t, "/authorize", q).is(t, 200).sentTo(t)
	if to.Query().Get("iss") != f.url {
		t.Errorf("%v", to)
	}
	got, err := f.registry.OAuth.Redeem(context.Background(), oauth.Redemption{ClientID: q.Get("client_id"), Redirect: q.Get("redirect_uri"), Code: secret.New(to.Query().Get("code")),
		Verifier: secret.New(pkceVerifier)}, f.url, "192.0.2.1", "dash")
	must(t, err)
	if got.Refresh.Reveal() == "" {
		t.Error("no refresh token")
	}

	// What is wrong is told to the application, but for where that is.
	q.Del("answer")
	for name, want := range map[string]string{"response_type": "unsupported_response_type", "code_challenge": "invalid_request", "scope": "invalid_scope"} {
		wrong := url.Values{}
		for k, v := range q {
			wrong[k] = v
		}
		wrong.Set(name, "x")
		if to := f.do(t, "GET", "/authorize?"+wrong.Encode()).is(t, 200).sentTo(t); to.Host != "dash.example" || to.Query().Get("error") != want {
			t.Errorf("%s: %v", name, to)
		}
	}
	for _, name := range []string{"client_id", "redirect_uri"} {
		wrong, _ := url.ParseQuery(q.Encode())
		wrong.Set(name, "https://evil.example/")
		if a := f.do(t, "GET", "/authorize?"+wrong.Encode()); a.status < 400 || a.header.Get("Refresh") != "" {
			t.Errorf("%s: %d, %v", name, a.status, a.header)
		}
	}
	q.Add("scope", "a")
	q.Add("scope", "b")
	f.do(t, "GET", "/authorize?"+q.Encode()).is(t, 400)
	f.post(t, "/authorize", q, "Sec-Fetch-Site", "cross-site").is(t, 403)
}

// Whoever is sent here and not signed in does so, and goes on; nobody is led away.
func TestSentToAPage(t *testing.T) {
	f := start(t)
	f.do(t, "GET", "/device?code=BCDF-GHJK").is(t, http.StatusUnauthorized).says(t, "Sign in")
	f.do(t, "GET", "/").is(t, http.StatusSeeOther) // to where people sign in
	f.signIn(t)
	if to := f.do(t, "GET", "/").is(t, http.StatusSeeOther).header.Get("Location"); to != "/device?code=BCDF-GHJK" {
		t.Errorf("goes on to %s", to)
	}
	f.do(t, "GET", "/").is(t, 200) // once
	for _, next := range []string{"https://evil.example/device", "//evil.example/device", "/\\evil.example/device", "/api/v1/me", "/device/../account", "device", "", "\x00"} {
		a := f.do(t, "GET", "/", "Cookie", "__Host-keepmq="+f.token+"; __Host-keepmq-next="+base64.RawURLEncoding.EncodeToString([]byte(next)))
		if a.status != 200 {
			t.Errorf("%q: %d to %s", next, a.status, a.header.Get("Location"))
		}
	}
	f.post(t, "/device", url.Values{"code": {"x"}, "answer": {"yes"}}).is(t, 404)
}

func TestDevicePage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	checkPage(t, "/device", f.do(t, "GET", "/device").is(t, 200).says(t, "Code shown in the terminal").body)
	f.do(t, "GET", "/device?code=BCDF-GHJK").is(t, 404).says(t, "This code is wrong")
	device, x, err := f.registry.OAuth.AskSignIn("192.0.2.7", "<script>alert(1)</script>")
	must(t, err)
	page := f.do(t, "GET", "/device?code="+strings.ToLower(x.Code)).is(t, 200).says(t, x.Code).says(t, "192.0.2.7").says(t, "&lt;script&gt;")
	checkPage(t, "/device?code", page.body)
	f.post(t, "/device", url.Values{"code": {x.Code}, "answer": {"yes"}}).is(t, 200).says(t, "is signed in")
	_, err = f.registry.OAuth.TakeSignIn(context.Background(), device, "192.0.2.7", "")
	must(t, err)
}

func TestCompliancePage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	path := "/compliance?org=" + string(f.first.Org.ID)
	checkPage(t, path, f.do(t, "GET", path).is(t, 200).says(t, "In total").body)
	f.do(t, "GET", path+"&days=90").is(t, 200).says(t, "<strong>90 days</strong>")
	f.do(t, "GET", path+"&days=x").is(t, 400)
	f.do(t, "GET", "/compliance?org=zzzzzz").is(t, 404)
}

// Every page of an organisation says in its header who of the operator may look in.
func TestOperatorLooksIn(t *testing.T) {
	f := start(t)
	f.signIn(t)
	ctx, org := context.Background(), f.first.Org.ID
	must(t, f.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO person (id, name, admin, created_at) VALUES ('operator', 'Olga', TRUE, 1)`)
		return err
	}))
	olga := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: "operator"}, Admin: true}
	asked, err := f.registry.Members.AskSupport(ctx, olga, org, "ticket 7", time.Hour, false)
	must(t, err)
	paths := []string{"/", "/limits", "/credentials", "/bridges", "/compliance", "/audit"}
	for _, path := range paths {
		if a := f.do(t, "GET", path+"?org="+string(org)).is(t, 200); strings.Contains(a.body, "Olga, who operates") {
			t.Errorf("%s says it before the organisation lets her", path)
		}
	}
	_, err = f.registry.Members.GrantSupport(ctx, f.admin, org, asked.ID, false)
	must(t, err)
	for _, path := range paths {
		a := f.do(t, "GET", path+"?org="+string(org)).is(t, 200).says(t, "Olga, who operates this server, can view this organisation, except for messages").says(t, "ticket 7")
		checkPage(t, path, a.body)
	}
}
