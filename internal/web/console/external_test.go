package console_test

import (
	"context"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oidc/oidctest"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// through follows a sign-in through the provider to where it sends the browser
// back to.
func (f *fixture) through(t *testing.T, org auth.OrgID) string {
	t.Helper()
	return f.atProvider(t, f.do(t, "GET", "/sign-in/with/"+string(org)+"/corp").is(t, http.StatusSeeOther))
}

// atProvider follows an answer that leads to the provider, and returns where that sends the browser back to.
func (f *fixture) atProvider(t *testing.T, a answer) string {
	t.Helper()
	web := f.provider.Client()
	web.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	res, err := web.Get(a.header.Get("Location"))
	must(t, err)
	res.Body.Close()
	back, err := url.Parse(res.Header.Get("Location"))
	must(t, err)
	if base := back.Scheme + "://" + back.Host + back.Path; base != f.url+"/sign-in/callback" {
		t.Fatalf("sent back to %s", base)
	}
	return back.RequestURI()
}

// Somebody signs in through the provider of their organisation, once for each
// attempt and in the browser that began it.
func TestSignInThroughProvider(t *testing.T) {
	f := start(t)
	ctx := context.Background()
	org := f.first.Org.ID
	admin := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	p := people.SignInProvider{Org: org, Name: "corp", Issuer: f.provider.URL, ClientID: oidctest.ClientID, Roles: []people.GroupRole{{Group: "engineers", Role: rbac.Reader}}}
	_, err := f.registry.People.PutSignInProvider(ctx, admin, p, secret.New(oidctest.Secret))
	must(t, err)

	page := f.do(t, "GET", "/sign-in/organisation?org="+string(org)).is(t, http.StatusOK).body
	if !strings.Contains(page, `href="/sign-in/with/`+string(org)+`/corp"`) {
		t.Errorf("no way to the provider: %s", page)
	}
	none := f.do(t, "GET", "/sign-in/organisation?org=zzzzzz").is(t, http.StatusOK).body
	if !strings.Contains(none, "There is no such organisation") {
		t.Errorf("an unknown organisation: %s", none)
	}
	for _, path := range []string{"/sign-in/with/zzzzzz/corp", "/sign-in/with/" + string(org) + "/nope", "/sign-in/with/!/corp"} {
		f.do(t, "GET", path).is(t, http.StatusNotFound)
	}
	f.do(t, "GET", "/sign-in/callback?code=x&state=y").is(t, http.StatusUnauthorized)

	back := f.through(t, org)
	jar := f.client.Jar
	f.client.Jar, err = cookiejar.New(nil)
	must(t, err)
	f.do(t, "GET", back).is(t, http.StatusUnauthorized) // another browser
	f.client.Jar = jar
	in := f.do(t, "GET", back).is(t, http.StatusOK)
	if in.header.Get("Refresh") != "0; url=/" || !strings.Contains(in.body, "You are signed in") {
		t.Errorf("%v: %s", in.header, in.body)
	}
	home := f.do(t, "GET", "/").is(t, http.StatusOK).body
	if !strings.Contains(home, "Ann Example") || !strings.Contains(home, string(org)) {
		t.Errorf("the first page: %s", home)
	}
	f.post(t, "/sign-out", nil).is(t, http.StatusSeeOther)
	f.do(t, "GET", back).is(t, http.StatusUnauthorized) // a second time

	// A cookie that was kept is good once, too.
	back = f.through(t, org)
	here, _ := url.Parse(f.url)
	kept := jar.Cookies(here)
	f.do(t, "GET", back).is(t, http.StatusOK)
	jar.SetCookies(here, kept)
	f.do(t, "GET", back).is(t, http.StatusUnauthorized)

	// Who has lost the group is told so, and out.
	f.provider.Set(map[string]any{"sub": "subject-1", "groups": []string{"others"}}, nil, nil, nil, nil)
	if page := f.do(t, "GET", f.through(t, org)).is(t, http.StatusUnauthorized).body; !strings.Contains(page, "None of your groups") {
		t.Error(page)
	}
	f.provider.Close()
	if page := f.do(t, "GET", "/sign-in/with/"+string(org)+"/corp"); page.status == http.StatusSeeOther {
		f.do(t, "GET", "/sign-in/callback?code=x&state=y").is(t, http.StatusUnauthorized)
	}
}

// A change that takes somebody's access is saved only after a question, and keeps the secret that was typed before it.
func TestEditProvider(t *testing.T) {
	f := start(t)
	ctx := context.Background()
	org := f.first.Org.ID
	f.signIn(t)
	form := url.Values{"org": {string(org)}, "name": {"corp"}, "issuer": {f.provider.URL}, "client": {"c"}, "secret": {"first"}, "roles": {"ops=manager"}}
	f.post(t, "/providers", form).is(t, http.StatusSeeOther)
	stored := func() (people.SignInProvider, string) {
		p, key, err := f.registry.People.SignInThrough(ctx, org, "corp")
		must(t, err)
		return p, key.Reveal()
	}
	p, _ := stored()
	_, vera, err := f.registry.People.SignInExternal(ctx, p, people.External{Subject: "1", Name: "Vera", Groups: []string{"ops"}}, "", "")
	must(t, err)
	if page := f.do(t, "GET", "/providers/corp?org="+string(org)).is(t, http.StatusOK).body; !strings.Contains(page, "Vera is removed") {
		t.Errorf("the page does not say whom a deletion concerns: %s", page)
	}
	form.Set("secret", "")
	form.Set("roles", "ops=manager\r\ninterns=viewer")
	f.post(t, "/providers/corp", form).is(t, http.StatusSeeOther)

	form.Set("secret", "second secret")
	form.Set("roles", "interns=viewer")
	page := f.post(t, "/providers/corp", form).is(t, http.StatusOK).body
	if p, key := stored(); len(p.Roles) != 2 || key != "first" || !strings.Contains(page, "Vera loses access") || strings.Contains(page, "second secret") {
		t.Fatalf("before the answer: %+v, %s", p.Roles, page)
	}
	form.Set("secret", "")
	for _, field := range regexp.MustCompile(`name="(accepted|held_secret)" value="([^"]+)"`).FindAllStringSubmatch(page, -1) {
		form.Set(field[1], field[2])
	}
	f.post(t, "/providers/corp", form).is(t, http.StatusSeeOther)
	if p, key := stored(); len(p.Roles) != 1 || key != "second secret" {
		t.Errorf("after the answer: %+v, %q", p.Roles, key)
	}
	f.post(t, "/providers/other", form).is(t, http.StatusNotFound)

	admin := iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}}
	must(t, f.registry.Members.RemoveMember(ctx, admin, org, vera.Principal.ID))
	if page := f.do(t, "GET", "/members?org="+string(org)).is(t, http.StatusOK).body; !strings.Contains(page, "Vera gets all that their groups give") {
		t.Errorf("no way to readmit her: %s", page)
	}
	f.post(t, "/members", url.Values{"org": {string(org)}, "do": {"readmit"}, "id": {vera.Principal.ID}}).is(t, http.StatusSeeOther)
	p, _ = stored()
	_, _, err = f.registry.People.SignInExternal(ctx, p, people.External{Subject: "1", Groups: []string{"interns"}}, "", "")
	must(t, err)
}
