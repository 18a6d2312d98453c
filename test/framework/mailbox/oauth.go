package mailbox

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// The only client that a TokenService knows.
const (
	ClientID     = "keepmq-client"
	ClientSecret = "tractor~sings+now"
)

// A TokenService issues tokens for client credentials, as Microsoft Entra does. It uses the same certificate as Server.
type TokenService struct {
	URL string

	mu     sync.Mutex // guards the fields below
	scopes []string   // of the tokens issued
	valid  int        // the number of the first token that is not revoked
	down   bool
}

// RequireOAuth starts a token service, and makes s accept only that service's tokens, by XOAUTH2.
func (s *Server) RequireOAuth(t testing.TB) *TokenService {
	tokens := new(TokenService)
	web := httptest.NewTLSServer(http.HandlerFunc(tokens.issue))
	t.Cleanup(web.Close)
	tokens.URL = web.URL + "/token"
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tokens = tokens
	return tokens
}

func (s *TokenService) issue(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	answer := map[string]any{"access_token": fmt.Sprint("token-", len(s.scopes)), "token_type": "Bearer", "expires_in": 3600}
	switch secret := r.PostFormValue("client_secret"); {
	case s.down:
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	case r.PostFormValue("grant_type") != "client_credentials" || r.PostFormValue("client_id") != ClientID || secret != ClientSecret:
		w.WriteHeader(http.StatusUnauthorized)
		answer = map[string]any{"error": "invalid_client", "error_description": "AADSTS7000215: Invalid client secret " + secret}
	default:
		s.scopes = append(s.scopes, r.PostFormValue("scope"))
	}
	_ = json.NewEncoder(w).Encode(answer) // the client reports a broken connection
}

// Issued returns the scope of each token that was issued.
func (s *TokenService) Issued() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.scopes...)
}

// Revoke has the mail server reject the tokens issued so far, and some more.
func (s *TokenService) Revoke(more int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.valid = len(s.scopes) + more
}

// SetDown starts or ends an outage.
func (s *TokenService) SetDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

// accepts checks the initial response of XOAUTH2.
func (s *TokenService) accepts(login string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := s.valid; n < len(s.scopes); n++ {
		if strings.HasSuffix(login, fmt.Sprintf("\x01auth=Bearer token-%d\x01\x01", n)) {
			return true
		}
	}
	return false
}
