package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
)

// endpoints reads where everything is, as a client does that knows the address only.
func (f *fixture) endpoints(t *testing.T) (e oauth2.Endpoint, keys string) {
	t.Helper()
	var m struct {
		Issuer       string `json:"issuer"`
		AuthorizeURL string `json:"authorization_endpoint"`
		TokenURL     string `json:"token_endpoint"`
		DeviceURL    string `json:"device_authorization_endpoint"`
		Keys         string `json:"jwks_uri"`
	}
	f.ask(t, anonymous, "GET", "/.well-known/oauth-authorization-server", nil).is(t, 200).into(t, &m)
	if m.Issuer != f.url || !strings.HasPrefix(m.Keys, f.url) {
		t.Errorf("%+v", m)
	}
	return oauth2.Endpoint{AuthURL: m.AuthorizeURL, TokenURL: m.TokenURL, DeviceAuthURL: m.DeviceURL}, strings.TrimPrefix(m.Keys, f.url)
}

func (f *fixture) oauthContext(t *testing.T) context.Context {
	return context.WithValue(t.Context(), oauth2.HTTPClient, f.client)
}

// The client library that programs use gets access tokens for an API key, and works
// with them.
func TestClientCredentials(t *testing.T) {
	f := start(t)
	e, keys := f.endpoints(t)
	ctx, org := f.oauthContext(t), string(f.first.Org.ID)
	c := clientcredentials.Config{ClientID: f.first.Application.Key, ClientSecret: f.first.ApplicationToken.Reveal(), TokenURL: e.TokenURL, Scopes: []string{"device:read", "type:read"}}
	token, err := c.Token(ctx)
	must(t, err)
	if token.TokenType != "Bearer" || token.Extra("scope") != "type:read device:read" || token.RefreshToken != "" {
		t.Errorf("%+v", token)
	}
	document := f.ask(t, anonymous, "GET", keys, nil).is(t, 200)
	public, err := jwt.ParseKeys(document.body)
	must(t, err)
	rules := jwt.Rules{Keys: public, Algorithms: []string{"ES256"}, Issuer: f.url, Audience: jwt.Audience, Subject: "sub"}
	if x, err := rules.Check(token.AccessToken, token.Expiry.Add(-1e9)); err != nil || x.Subject != c.ClientID {
		t.Errorf("by the published keys: %+v, %v", x, err)
	}
	web := c.Client(ctx)
	get := func(path string) int {
		t.Helper()
		res, err := web.Get(f.url + path)
		must(t, err)
		defer res.Body.Close()
		return res.StatusCode
	}
	for path, want := range map[string]int{"/orgs/" + org + "/devices": 200, "/orgs/" + org + "/users": 403, "/orgs/zzzzzz/devices": 404, "/me": 200, "/orgs": 403} {
		if got := get("/api/v1" + path); got != want {
			t.Errorf("%s: %d, want %d", path, got, want)
		}
	}
	own := application(c.ClientID, c.ClientSecret)
	in := f.form(t, own, "/oauth/introspect", url.Values{"token": {token.AccessToken}}, 200)
	if in["active"] != true || in["scope"] != "type:read device:read" || in["sub"] != c.ClientID {
		t.Errorf("%v", in)
	}
	f.form(t, own, "/oauth/revoke", url.Values{"token": {token.AccessToken}}, 200)
	if in := f.form(t, own, "/oauth/introspect", url.Values{"token": {token.AccessToken}}, 200); len(in) != 1 || in["active"] != false {
		t.Errorf("revoked: %v", in)
	}
	if a := f.ask(t, func(r *http.Request) { token.SetAuthHeader(r) }, "GET", "/api/v1/me", nil).is(t, 401); !strings.Contains(a.header.Get("WWW-Authenticate"), `error="invalid_token"`) {
		t.Errorf("%v", a.header)
	}
}

// form sends a form and returns the answer.
func (f *fixture) form(t *testing.T, who caller, path string, values url.Values, status int) map[string]any {
	t.Helper()
	req, err := http.NewRequest("POST", f.url+path, strings.NewReader(values.Encode()))
	must(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	who(req)
	res, err := f.client.Do(req)
	must(t, err)
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	must(t, err)
	if res.StatusCode != status || res.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("%s %v: %d %s, want %d", path, values, res.StatusCode, b, status)
	}
	var out map[string]any
	if len(b) > 0 {
		must(t, json.Unmarshal(b, &out))
	}
	return out
}

// Every refusal has the name that the standards give it.
func TestOAuthRefusals(t *testing.T) {
	f := start(t)
	key, token := f.first.Application.Key, f.first.ApplicationToken.Reveal()
	own := application(key, token)
	credentials := url.Values{"grant_type": {"client_credentials"}}
	for name, tc := range map[string]struct {
		who    caller
		path   string
		values url.Values
		status int
		want   string
	}{
		"no grant":            {own, "/oauth/token", url.Values{"x": {"y"}}, 400, "unsupported_grant_type"},
		"a password":          {own, "/oauth/token", url.Values{"grant_type": {"password"}}, 400, "unsupported_grant_type"},
		"nothing":             {own, "/oauth/token", nil, 400, "invalid_request"},
		"twice":               {own, "/oauth/token", url.Values{"grant_type": {"client_credentials", "x"}}, 400, "invalid_request"},
		"two names":           {own, "/oauth/token", url.Values{"grant_type": {"client_credentials"}, "client_id": {"x"}}, 400, "invalid_request"},
		"wrong secret":        {application(key, "x"), "/oauth/token", credentials, 401, "invalid_client"},
		"no secret":           {anonymous, "/oauth/token", credentials, 401, "invalid_client"},
		"unknown scope":       {own, "/oauth/token", url.Values{"grant_type": {"client_credentials"}, "scope": {`a "b"`}}, 400, "invalid_scope"},
		"too much":            {own, "/oauth/token", url.Values{"grant_type": {"client_credentials"}, "scope": {"org:write"}}, 400, "invalid_scope"},
		"wrong code":          {anonymous, "/oauth/token", url.Values{"grant_type": {"authorization_code"}, "client_id": {"abc123.x"}, "code": {"x"}}, 401, "invalid_client"},
		"wrong refresh":       {anonymous, "/oauth/token", url.Values{"grant_type": {"refresh_token"}, "client_id": {"x"}}, 401, "invalid_client"},
		"another device":      {anonymous, "/oauth/device", url.Values{"client_id": {"x"}}, 401, "invalid_client"},
		"wrong device":        {anonymous, "/oauth/token", url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "client_id": {"keepmq-cli"}, "device_code": {"x"}}, 400, "expired_token"},
		"asked by a stranger": {anonymous, "/oauth/introspect", url.Values{"token": {"x"}}, 401, "invalid_client"},
	} {
		if got := f.form(t, tc.who, tc.path, tc.values, tc.status); got["error"] != tc.want || got["error_description"] == "" {
			t.Errorf("%s: %v, want %s", name, got, tc.want)
		}
	}
	f.form(t, anonymous, "/oauth/revoke", url.Values{"token": {"x"}, "client_id": {"x"}}, 200) // that it is not good is no error
	f.ask(t, anonymous, "GET", "/oauth/token", nil).is(t, 405)
}

// Somebody lets an application work in their name; it keeps itself signed in with the
// library that applications use.
func TestAuthorizationCode(t *testing.T) {
	f := start(t)
	e, _ := f.endpoints(t)
	ctx, org := f.oauthContext(t), string(f.first.Org.ID)
	const back = "https://dash.example/callback"
	var app struct {
		ClientID string `json:"client_id"`
	}
	path := "/api/v1/orgs/" + org + "/sign-in-apps/dash"
	f.ask(t, f.admin, "PUT", path, map[string]any{"redirects": []string{back}, "permissions": []string{"device:read"}}).is(t, 200).into(t, &app)
	c := oauth2.Config{ClientID: app.ClientID, Endpoint: e, RedirectURL: back, Scopes: []string{"device:read"}}
	verifier := oauth2.GenerateVerifier()
	to, err := url.Parse(c.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier)))
	must(t, err)
	q := to.Query()
	x, err := f.registry.OAuth.ReadAuthorization(ctx, oauth.AuthorizationRequest{Type: q.Get("response_type"), ClientID: q.Get("client_id"), Redirect: q.Get("redirect_uri"),
		Scope: q.Get("scope"), Challenge: q.Get("code_challenge"), Method: q.Get("code_challenge_method")})
	must(t, err)
	who, err := f.registry.People.Session(ctx, secret.New(f.token), "127.0.0.1")
	must(t, err)
	code, err := f.registry.OAuth.Approve(ctx, who, x)
	must(t, err)
	_, err = c.Exchange(ctx, code.Reveal(), oauth2.VerifierOption("wrong"+verifier))
	if refused := new(oauth2.RetrieveError); !errors.As(err, &refused) || refused.ErrorCode != "invalid_grant" {
		t.Errorf("with another verifier: %v", err)
	}
	token, err := c.Exchange(ctx, code.Reveal(), oauth2.VerifierOption(verifier))
	must(t, err)
	as := func(r *http.Request) { token.SetAuthHeader(r) }
	f.ask(t, as, "GET", "/api/v1/orgs/"+org+"/devices", nil).is(t, 200)
	if a := f.ask(t, as, "GET", "/api/v1/orgs/"+org+"/users", nil).is(t, 403); !strings.Contains(a.header.Get("WWW-Authenticate"), `error="insufficient_scope"`) {
		t.Errorf("%v", a.header)
	}
	f.ask(t, as, "GET", "/api/v1/audit", nil).is(t, 403) // an administrator's, and it is none
	f.ask(t, as, "POST", "/api/v1/orgs", map[string]any{}).is(t, 403)
	f.ask(t, as, "POST", "/api/v1/me/password", map[string]any{"password": "correct horse battery staple 7"}).is(t, 403)

	old := *token
	old.Expiry = old.Expiry.AddDate(-1, 0, 0)
	token, err = c.TokenSource(ctx, &old).Token()
	must(t, err)
	if token.AccessToken == old.AccessToken || token.RefreshToken == old.RefreshToken {
		t.Error("nothing is new")
	}
	f.ask(t, as, "GET", "/api/v1/orgs/"+org+"/devices", nil).is(t, 200)
	if _, err := c.TokenSource(ctx, &old).Token(); err == nil {
		t.Error("a refresh token is good twice")
	}
	f.ask(t, as, "GET", "/api/v1/orgs/"+org+"/devices", nil).is(t, 401)
	f.ask(t, f.admin, "DELETE", path, nil).is(t, 204)
}
