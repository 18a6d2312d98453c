// Package oidctest is an OpenID Connect provider for tests, which does as it is
// told, also what it must not.
package oidctest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// The client that a Provider knows.
const (
	ClientID = "keepmq-client"
	Secret   = "s3cret & more"
)

// RefreshPrefix begins every refresh token.
const RefreshPrefix = "refresh-token-"

// A Provider is one that signs in whoever comes, with what is set here.
type Provider struct {
	*httptest.Server

	mu     sync.Mutex // guards the fields below
	claims map[string]any
	info   map[string]any // of the user info; nil: there is none
	edit   func(claims map[string]any)
	sign   func(claims map[string]any) string // nil: as it should be
	says   map[string]any                     // of itself, beside what it must
	key    *ecdsa.PrivateKey
	kid    string
	codes  map[string]url.Values // what was asked for, by code

	offline  bool                      // it offers offline_access, and demands consent for it
	grants   map[string]string         // the subjects of the valid refresh tokens
	people   map[string]map[string]any // what a refresh says, by subject; absent: it refuses
	failure  string                    // the error of every refresh; "": none
	noScopes bool                      // it refuses offline_access, although it offers it
}

// New starts a provider, which ends with the test.
func New(t testing.TB) *Provider {
	t.Helper()
	p := &Provider{codes: map[string]url.Values{}, claims: map[string]any{"sub": "subject-1", "name": "Ann Example", "groups": []string{"engineers"}}}
	p.Rotate()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/openid-configuration", p.discovery)
	mux.HandleFunc("GET /keys", p.keys)
	mux.HandleFunc("GET /authorize", p.authorize)
	mux.HandleFunc("POST /token", p.token)
	mux.HandleFunc("GET /userinfo", p.userinfo)
	p.Server = httptest.NewTLSServer(mux)
	t.Cleanup(p.Close)
	return p
}

// Set changes what the provider says and does; nil leaves a thing as it is.
func (p *Provider) Set(claims, info, says map[string]any, edit func(map[string]any), sign func(map[string]any) string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if claims != nil {
		p.claims = claims
	}
	p.info, p.says, p.edit, p.sign = info, says, edit, sign
}

// OfferRefresh makes the provider give refresh tokens, each of which works once. With refused, it only says so.
func (p *Provider) OfferRefresh(refused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offline, p.noScopes = true, refused
	p.grants, p.people = map[string]string{}, map[string]map[string]any{}
}

// Change sets the claims that a refresh gives for a subject; nil deletes the person.
func (p *Provider) Change(subject string, claims map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.people[subject] = claims
}

// FailRefresh makes every refresh fail with an error code, until it is called with "".
func (p *Provider) FailRefresh(code string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure = code
}

// Rotate gives the provider another signing key.
func (p *Provider) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key, p.kid = key, rand.Text()
}

// Public returns the provider's key as others see it.
func (p *Provider) Public() *ecdsa.PublicKey {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &p.key.PublicKey
}

func reply(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v)
}

func (p *Provider) discovery(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := map[string]any{"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token", "jwks_uri": p.URL + "/keys",
		"userinfo_endpoint": p.URL + "/userinfo", "response_types_supported": []string{"code"}, "subject_types_supported": []string{"public"},
		"id_token_signing_alg_values_supported": []string{"ES256", "HS256", "none"}}
	if p.offline {
		d["scopes_supported"] = []string{"openid", "offline_access"}
	}
	for k, v := range p.says {
		d[k] = v
	}
	reply(w, http.StatusOK, d)
}

func (p *Provider) keys(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	reply(w, http.StatusOK, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: &p.key.PublicKey, KeyID: p.kid, Algorithm: "ES256", Use: "sig"}}})
}

// authorize signs in at once.
func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	code := rand.Text()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.codes[code] = q
	answer := url.Values{"code": {code}, "state": {q.Get("state")}, "iss": {p.URL}}
	if asksOffline(q) && (!p.offline || p.noScopes) {
		answer.Del("code")
		answer.Set("error", "invalid_scope")
	}
	http.Redirect(w, r, q.Get("redirect_uri")+"?"+answer.Encode(), http.StatusFound)
}

func asksOffline(q url.Values) bool { return strings.Contains(q.Get("scope"), "offline_access") }

// refresh answers a request with a refresh token. The caller holds mu.
func (p *Provider) refresh(w http.ResponseWriter, token string) {
	subject, isValid := p.grants[token]
	switch {
	case p.failure == "server_error":
		reply(w, http.StatusInternalServerError, map[string]string{"error": "invalid_grant"})
	case p.failure != "":
		reply(w, http.StatusBadRequest, map[string]string{"error": p.failure})
	case !isValid || p.people[subject] == nil:
		reply(w, http.StatusBadRequest, map[string]string{"error": "invalid_grant"})
	default:
		delete(p.grants, token)
		claims := map[string]any{"iss": p.URL, "aud": ClientID, "sub": subject, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Minute).Unix()}
		maps.Copy(claims, p.people[subject])
		reply(w, http.StatusOK, map[string]any{"access_token": "of " + subject, "token_type": "Bearer", "id_token": p.signed(claims),
			"refresh_token": p.grant(subject)})
	}
}

// grant returns a new refresh token. The caller holds mu.
func (p *Provider) grant(subject string) string {
	token := RefreshPrefix + rand.Text()
	p.grants[token] = subject
	return token
}

func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	user, password, _ := r.BasicAuth()
	asked, ok := p.codes[r.PostFormValue("code")]
	delete(p.codes, r.PostFormValue("code"))
	challenge := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	plain, _ := url.QueryUnescape(password)
	switch {
	case user != ClientID || plain != Secret:
		reply(w, http.StatusUnauthorized, map[string]string{"error": "invalid_client"})
		return
	case r.PostFormValue("grant_type") == "refresh_token":
		p.refresh(w, r.PostFormValue("refresh_token"))
		return
	case !ok || asked.Get("code_challenge_method") != "S256" || base64.RawURLEncoding.EncodeToString(challenge[:]) != asked.Get("code_challenge") ||
		asked.Get("redirect_uri") != r.PostFormValue("redirect_uri"):
		reply(w, http.StatusBadRequest, map[string]string{"error": "invalid_grant"})
		return
	}
	claims := map[string]any{"iss": p.URL, "aud": ClientID, "iat": time.Now().Unix(), "exp": time.Now().Add(5 * time.Minute).Unix(), "nonce": asked.Get("nonce")}
	for k, v := range p.claims {
		claims[k] = v
	}
	if p.edit != nil {
		p.edit(claims)
	}
	sign := p.sign
	if sign == nil {
		sign = p.signed
	}
	answer := map[string]any{"access_token": "access", "token_type": "Bearer", "expires_in": 300, "id_token": sign(claims)}
	if subject, _ := claims["sub"].(string); asksOffline(asked) && asked.Get("prompt") == "consent" {
		p.people[subject] = p.claims
		answer["refresh_token"] = p.grant(subject)
	}
	reply(w, http.StatusOK, answer)
}

func (p *Provider) signed(claims map[string]any) string {
	return Sign(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: p.key, KeyID: p.kid}}, claims)
}

// Sign returns claims as a signed token.
func Sign(key jose.SigningKey, claims map[string]any) string {
	s, err := jose.NewSigner(key, nil)
	if err != nil {
		panic(err)
	}
	token, err := jwt.Signed(s).Claims(claims).Serialize()
	if err != nil {
		panic(err)
	}
	return token
}

func (p *Provider) userinfo(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if subject, isRefreshed := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer of "); isRefreshed {
		reply(w, http.StatusOK, map[string]string{"sub": subject})
		return
	}
	if p.info == nil || r.Header.Get("Authorization") != "Bearer access" {
		reply(w, http.StatusUnauthorized, map[string]string{"error": "invalid_token"})
		return
	}
	reply(w, http.StatusOK, p.info)
}
