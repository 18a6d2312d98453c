// Package oidc has people sign in through an OpenID Connect provider (OpenID
// Connect Core 1.0, authorization code flow) with PKCE (RFC 7636).
//
// What it returns was signed by the provider, for us, in answer to this very
// attempt. It decides nothing about who somebody is here or what they may do.
package oidc

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/base/secret"
)

// algorithms are those with which an ID token may be signed: no symmetric one,
// for which a client's secret would do, and none without a signature.
var algorithms = []string{oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.RS256, oidc.RS384, oidc.RS512, oidc.EdDSA}

const (
	maxAnswer    = 1 << 20          // bytes of one answer of a provider
	discoverLife = 10 * time.Minute // for how long what a provider says of itself is remembered
	maxProviders = 1000             // that are remembered
	maxAtOnce    = 16               // attempts that wait for a provider
	patience     = 20 * time.Second // for all that one attempt asks a provider
	maxGroups    = 1000
)

// A Client signs people in. It may be used from any goroutine.
type Client struct {
	http  *http.Client
	turns chan struct{}

	mu    sync.Mutex // guards known
	known map[string]discovered
}

type discovered struct {
	provider *oidc.Provider
	until    time.Time
}

// New returns a Client. To providers it speaks through web, which must connect to
// nothing that it should not: organisations choose their addresses.
func New(web *http.Client) *Client {
	bounded := *web
	bounded.Transport = &limited{web.Transport}
	return &Client{http: &bounded, turns: make(chan struct{}, maxAtOnce), known: map[string]discovered{}}
}

// A Provider is what there is to know of one, and where it sends people back to.
type Provider struct {
	Issuer      string
	ClientID    string
	Secret      secret.String // zero: none
	Scopes      []string      // beside openid
	GroupsClaim string
	Redirect    string // our URL that it sends people back to
	// OnlineOnly keeps Begin from asking for offline access. Set it after ErrNoOfflineAccess.
	OnlineOnly bool
}

// An Attempt is what has to be remembered of one attempt to sign in, by the
// browser that makes it.
type Attempt struct {
	State    string
	Nonce    string
	Verifier string // of PKCE
	Offline  bool   // Begin has added the request for offline access
}

// An Identity is what a provider asserts of somebody.
type Identity struct {
	Subject string
	Name    string
	Groups  []string
	Methods []string // amr, and acr

	Email         string
	EmailVerified bool

	RefreshToken secret.String `json:"-"` // for Refresh; zero: the provider gives none that lasts
}

// A ProviderError is a failure of a provider or of its settings, which an administrator must repair.
// Other errors concern one attempt, and anybody with a browser can cause them.
type ProviderError struct{ err error }

// Error returns the failure with its cause.
func (e *ProviderError) Error() string { return e.err.Error() }

// Unwrap returns the failure with its code.
func (e *ProviderError) Unwrap() error { return e.err }

func random() string {
	var b [24]byte
	_, _ = rand.Read(b[:]) // it never fails; the program ends if the system has no randomness
	return base64.RawURLEncoding.EncodeToString(b[:])
}

// Begin returns where to send a browser, and what it has to remember.
func (c *Client) Begin(ctx context.Context, p Provider) (string, Attempt, error) {
	ctx, done, err := c.turn(ctx)
	if err != nil {
		return "", Attempt{}, err
	}
	defer done()
	there, err := c.discover(ctx, p.Issuer)
	if err != nil {
		return "", Attempt{}, err
	}
	a := Attempt{State: random(), Nonce: random(), Verifier: oauth2.GenerateVerifier()}
	config := p.config(there)
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)}
	if !p.OnlineOnly {
		scopes, more := offlineRequest(p, there)
		config.Scopes = append(config.Scopes, scopes...)
		options = append(options, more...)
		a.Offline = len(scopes)+len(more) > 0
	}
	return config.AuthCodeURL(a.State, options...), a, nil
}

func (p Provider) config(there *oidc.Provider) *oauth2.Config {
	return &oauth2.Config{ClientID: p.ClientID, ClientSecret: p.Secret.Reveal(), Endpoint: there.Endpoint(), RedirectURL: p.Redirect,
		Scopes: append([]string{oidc.ScopeOpenID}, p.Scopes...)}
}

// Finish takes what the browser came back with. Only the browser that began the
// attempt may finish it: a is what it remembered.
func (c *Client) Finish(ctx context.Context, p Provider, a Attempt, answer url.Values) (Identity, error) {
	one := func(name string) string {
		if v := answer[name]; len(v) == 1 {
			return v[0]
		}
		return ""
	}
	if a.State == "" || subtle.ConstantTimeCompare([]byte(one("state")), []byte(a.State)) != 1 {
		return Identity{}, errs.E(errs.Denied, "this answer belongs to another attempt to sign in; start again")
	}
	ctx, done, err := c.turn(ctx)
	if err != nil {
		return Identity{}, err
	}
	defer done()
	there, err := c.discover(ctx, p.Issuer)
	if err != nil {
		return Identity{}, err
	}
	var says struct {
		NamesItself bool `json:"authorization_response_iss_parameter_supported"`
	}
	if err := there.Claims(&says); err != nil {
		return Identity{}, &ProviderError{errs.Wrap(errs.Unavailable, err, "the provider's discovery document cannot be read")}
	}
	// That another provider's answer is not taken for this one's (RFC 9207).
	if iss, named := answer["iss"]; named && (len(iss) != 1 || iss[0] != p.Issuer) || !named && says.NamesItself {
		return Identity{}, errs.E(errs.Denied, "this answer comes from another provider")
	}
	if failed := one("error"); failed != "" {
		if a.Offline && refusesOfflineAccess(failed) {
			return Identity{}, ErrNoOfflineAccess
		}
		return Identity{}, errs.E(errs.Denied, "the provider refused it: %s", word(failed))
	}
	code := one("code")
	if code == "" || len(code) > 4096 {
		return Identity{}, errs.E(errs.Denied, "the provider's answer has no code")
	}
	return c.redeem(ctx, p, a, there, code)
}

// redeem exchanges a code for the ID token and checks that.
func (c *Client) redeem(ctx context.Context, p Provider, a Attempt, there *oidc.Provider, code string) (Identity, error) {
	t, err := exchange(ctx, p.config(there), code, a.Verifier)
	if a.Offline && refusesOfflineAccess(errorCode(err)) {
		return Identity{}, ErrNoOfflineAccess
	}
	if err != nil {
		return Identity{}, exchangeFailure(err)
	}
	raw, _ := t.Extra("id_token").(string)
	if raw == "" {
		return Identity{}, &ProviderError{errs.E(errs.Denied, "the provider gave no ID token")}
	}
	id, claims, err := c.verify(ctx, p, there, raw)
	if err != nil {
		return Identity{}, err
	}
	if a.Nonce == "" || subtle.ConstantTimeCompare([]byte(id.Nonce), []byte(a.Nonce)) != 1 {
		return Identity{}, errs.E(errs.Denied, "the provider's ID token belongs to another attempt")
	}
	if err := completeClaims(ctx, p, there, t, claims); err != nil {
		return Identity{}, err
	}
	if groupsLeftOut(claims, p.GroupsClaim) {
		return Identity{}, errs.E(errs.Denied, "the provider has left out your groups, probably because you have too many; "+
			"ask its administrator to send only the groups that are assigned to this application")
	}
	x := Identity{Subject: id.Subject, Name: nameIn(claims), Groups: list(claims[p.GroupsClaim]), Methods: list(claims["amr"]), Email: text(claims, "email")}
	x.EmailVerified, x.RefreshToken = isTrue(verification(claims)), lastingToken(t)
	if acr := text(claims, "acr"); acr != "" {
		x.Methods = append(x.Methods, acr)
	}
	return x, nil
}

// verify checks that the provider has signed an ID token for us, and returns it with its claims.
func (c *Client) verify(ctx context.Context, p Provider, there *oidc.Provider, raw string) (*oidc.IDToken, map[string]any, error) {
	id, err := there.VerifierContext(c.forKeys(ctx), &oidc.Config{ClientID: p.ClientID, SupportedSigningAlgs: algorithms}).Verify(ctx, raw)
	if err != nil {
		return nil, nil, &ProviderError{errs.Wrap(errs.Denied, err, "the provider's ID token is not valid")}
	}
	claims := map[string]any{}
	if err := id.Claims(&claims); err != nil {
		return nil, nil, &ProviderError{errs.Wrap(errs.Denied, err, "the provider's ID token cannot be read")}
	}
	azp, hasParty := claims["azp"]
	if (hasParty || len(id.Audience) > 1) && azp != p.ClientID {
		return nil, nil, &ProviderError{errs.E(errs.Denied, "the provider's ID token was made for another client")}
	}
	return id, claims, nil
}

// verification returns the claim that says whether the address is verified, or nil. Microsoft Entra sends no
// email_verified. Its optional claim xms_edov says that the owner of the address's domain is verified.
func verification(claims map[string]any) any {
	if claims["email_verified"] != nil {
		return claims["email_verified"]
	}
	return claims["xms_edov"]
}

// exchange sends the client's secret in a header and, if that fails, in the form. Package oauth2 would do the same, but
// report only the second failure. A used code would then look like a wrong secret at a provider that wants the header.
func exchange(ctx context.Context, config *oauth2.Config, code, verifier string) (*oauth2.Token, error) {
	config.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
	t, inHeader := config.Exchange(ctx, code, oauth2.VerifierOption(verifier))
	if inHeader == nil {
		return t, nil
	}
	config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	t, err := config.Exchange(ctx, code, oauth2.VerifierOption(verifier))
	if err != nil && errorCode(inHeader) == "invalid_grant" {
		return nil, inHeader
	}
	return t, err
}

// errorCode returns the error that a token endpoint has answered with (RFC 6749, 5.2), or "".
func errorCode(err error) string {
	var refused *oauth2.RetrieveError
	if errors.As(err, &refused) {
		return refused.ErrorCode
	}
	return ""
}

// exchangeFailure explains an error of exchange.
func exchangeFailure(err error) error {
	code := errorCode(err)
	switch code {
	case "":
		return unreachable(err)
	case "invalid_client", "unauthorized_client":
		message := "the provider rejects KeepMQ's client id or secret (" + code + "); the secret may have expired, and an administrator must replace it"
		return &ProviderError{errs.Wrap(errs.Denied, err, message)}
	}
	return errs.Wrap(errs.Denied, err, "the provider rejected the code: "+word(code))
}

// groupsLeftOut reports whether the provider says that there are groups which it has not sent. It may refer to another
// source (OpenID Connect Core, 5.6.2), as Microsoft Entra does beyond 200 groups, or only set hasgroups.
func groupsLeftOut(claims map[string]any, groupsClaim string) bool {
	if claims[groupsClaim] != nil {
		return false
	}
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	return elsewhere[groupsClaim] != nil || groupsClaim == "groups" && isTrue(claims["hasgroups"])
}

// isTrue also accepts the texts that Amazon Cognito and Microsoft Entra send.
func isTrue(claim any) bool {
	return claim == true || claim == "true" || claim == "True" || claim == "1"
}

// nameIn returns the best name that claims have for a person.
func nameIn(claims map[string]any) string {
	joined := strings.TrimSpace(text(claims, "given_name") + " " + text(claims, "family_name"))
	return cmp.Or(text(claims, "name"), joined, text(claims, "preferred_username", "email"))
}

// completeClaims adds the groups, the name and the address that an ID token lacks from the user info (OpenID Connect
// Core, 5.3). Only the groups decide about access, so only their absence makes a failure of that request an error.
func completeClaims(ctx context.Context, p Provider, there *oidc.Provider, t *oauth2.Token, claims map[string]any) error {
	_, hasGroups := claims[p.GroupsClaim]
	hasAddress := text(claims, "email") != "" && verification(claims) != nil
	if there.UserInfoEndpoint() == "" || hasGroups && hasAddress && text(claims, "name") != "" {
		return nil
	}
	info, err := userInfo(ctx, there, t, text(claims, "sub"))
	if err != nil && !hasGroups {
		return err
	}
	for _, name := range []string{p.GroupsClaim, "_claim_names", "name", "given_name", "family_name", "preferred_username"} {
		if _, has := claims[name]; !has {
			claims[name] = info[name]
		}
	}
	if !hasAddress && text(info, "email") != "" { // as a pair, or one address would vouch for another
		claims["email"], claims["email_verified"], claims["xms_edov"] = info["email"], verification(info), nil
	}
	return nil
}

// userInfo asks the provider for the claims of a subject.
func userInfo(ctx context.Context, there *oidc.Provider, t *oauth2.Token, subject string) (map[string]any, error) {
	info, err := there.UserInfo(ctx, oauth2.StaticTokenSource(t))
	if err != nil {
		return nil, unreachable(err)
	}
	if info.Subject != subject {
		return nil, &ProviderError{errs.E(errs.Denied, "the provider returned a different user")}
	}
	claims := map[string]any{}
	if err := info.Claims(&claims); err != nil {
		return nil, &ProviderError{errs.Wrap(errs.Denied, err, "the provider's user info cannot be read")}
	}
	return claims, nil
}

// turn bounds how many wait for providers, and for how long.
func (c *Client) turn(ctx context.Context) (context.Context, func(), error) {
	select {
	case c.turns <- struct{}{}:
	default:
		return ctx, nil, errs.E(errs.Exhausted, "too many sign-ins are in progress; try again")
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(ctx, c.http), patience)
	return ctx, func() { cancel(); <-c.turns }, nil
}

// discover returns what the provider of issuer says of itself (OpenID Connect
// Discovery 1.0).
func (c *Client) discover(ctx context.Context, issuer string) (*oidc.Provider, error) {
	c.mu.Lock()
	d, ok := c.known[issuer]
	c.mu.Unlock()
	if ok && time.Now().Before(d.until) {
		return d.provider, nil
	}
	p, err := oidc.NewProvider(ctx, issuer)
	if err != nil {
		return nil, unreachable(err)
	}
	for _, at := range []string{p.Endpoint().AuthURL, p.Endpoint().TokenURL} {
		if u, err := url.Parse(at); err != nil || u.Scheme != "https" || u.Host == "" {
			return nil, &ProviderError{errs.E(errs.Unavailable, "the provider names an endpoint without TLS")}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.known) >= maxProviders {
		clear(c.known)
	}
	c.known[issuer] = discovered{p, time.Now().Add(discoverLife)}
	return p, nil
}

// unreachable says that a provider did not answer as it should, and nothing of
// what there is at an address that may not be asked.
func unreachable(err error) error {
	const message = "the sign-in provider cannot be reached, or sent an invalid answer; try again, or contact its administrator"
	return &ProviderError{errs.Wrap(errs.Unavailable, err, message+safehttp.ProxyNote())}
}

// word keeps what a provider says to what can be shown.
func word(s string) string {
	out := make([]byte, 0, 60)
	for _, b := range []byte(s) {
		if len(out) == cap(out) {
			break
		}
		if b < ' ' || b > '~' {
			b = '?'
		}
		out = append(out, b)
	}
	return string(out)
}

// text returns the first of claims that is a text.
func text(claims map[string]any, names ...string) string {
	for _, n := range names {
		if s, ok := claims[n].(string); ok && s != "" {
			return s
		}
	}
	return ""
}

// list returns a claim that is a list of texts, or one.
func list(claim any) []string {
	switch v := claim.(type) {
	case string:
		return []string{v}
	case []any:
		all := make([]string, 0, min(len(v), maxGroups))
		for _, x := range v {
			if s, ok := x.(string); ok && len(all) < maxGroups {
				all = append(all, s)
			}
		}
		return all
	}
	return nil
}

// limited bounds the answers to requests.
type limited struct{ next http.RoundTripper }

func (l *limited) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, fmt.Errorf("%s is asked for without TLS", r.URL.Host)
	}
	next := l.next
	if next == nil {
		next = http.DefaultTransport
	}
	res, err := next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	res.Body = struct {
		io.Reader
		io.Closer
	}{io.LimitReader(res.Body, maxAnswer), res.Body}
	return res, nil
}
