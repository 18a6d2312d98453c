// Package jwttest is an identity provider for tests. It signs tokens, and publishes its keys
// over HTTPS on the loopback interface.
package jwttest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"

	"github.com/keepmq/keepmq/internal/base/require"
)

// Audience is the aud claim of a Provider's tokens.
const Audience = "keepmq"

// A Provider has its iss in URL, and its keys at URL + "/keys".
type Provider struct {
	*httptest.Server
	t testing.TB

	mu      sync.Mutex        // guards the fields below
	keys    []jose.JSONWebKey // private; the last one signs
	answer  http.HandlerFunc  // if not nil, it answers instead of the key set
	fetches int
}

// New starts a Provider with one key, "k1". It stops with the test.
func New(t testing.TB) *Provider {
	p := &Provider{t: t}
	p.AddKey("k1")
	mux := http.NewServeMux()
	mux.HandleFunc("/keys", p.serveKeys)
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": "https://" + r.Host, "jwks_uri": "https://" + r.Host + "/keys"})
	})
	p.Server = httptest.NewTLSServer(mux)
	t.Cleanup(p.Close)
	return p
}

func (p *Provider) serveKeys(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.fetches++
	answer := p.answer
	p.mu.Unlock()
	if answer != nil {
		answer(w, r)
		return
	}
	_, _ = w.Write(p.KeySet())
}

// KeySet returns the public keys.
func (p *Provider) KeySet() json.RawMessage {
	p.mu.Lock()
	defer p.mu.Unlock()
	var set jose.JSONWebKeySet
	for _, key := range p.keys {
		set.Keys = append(set.Keys, key.Public())
	}
	document, err := json.Marshal(set)
	if err != nil {
		p.t.Error(err)
	}
	return document
}

// CA returns the authority of its certificate, in PEM.
func (p *Provider) CA() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw}))
}

// AddKey publishes a new key, and signs with it from now on.
func (p *Provider) AddKey(kid string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.OK(p.t, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = append(p.keys, jose.JSONWebKey{Key: key, KeyID: kid})
}

// WithdrawOldKeys leaves only the newest key.
func (p *Provider) WithdrawOldKeys() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = p.keys[len(p.keys)-1:]
}

// Answer makes h handle the requests for the keys; nil restores the default.
func (p *Provider) Answer(h http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answer = h
}

// Fetches counts the requests for the keys.
func (p *Provider) Fetches() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fetches
}

// Token returns a token that lasts an hour. more adds or replaces claims.
func (p *Provider) Token(subject string, more map[string]any) string {
	p.t.Helper()
	claims := map[string]any{"iss": p.URL, "aud": Audience, "sub": subject, "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, more)
	payload, err := json.Marshal(claims)
	require.OK(p.t, err)
	p.mu.Lock()
	key := p.keys[len(p.keys)-1]
	p.mu.Unlock()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	require.OK(p.t, err)
	signed, err := signer.Sign(payload)
	require.OK(p.t, err)
	token, err := signed.CompactSerialize()
	require.OK(p.t, err)
	return token
}
