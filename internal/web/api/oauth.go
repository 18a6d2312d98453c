package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
)

const deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"

// nameOf returns the server by the name under which it was asked (RFC 8414 §2).
func nameOf(r *http.Request) string { return (&url.URL{Scheme: "https", Host: r.Host}).String() }

// oauthMetadata says what there is, and where (RFC 8414).
func (s *server) oauthMetadata(w http.ResponseWriter, r *http.Request) {
	at := nameOf(r)
	answerJSON(w, http.StatusOK, map[string]any{
		"issuer": at, "authorization_endpoint": at + "/authorize", "token_endpoint": at + "/oauth/token", "device_authorization_endpoint": at + "/oauth/device",
		"revocation_endpoint": at + "/oauth/revoke", "introspection_endpoint": at + "/oauth/introspect", "jwks_uri": at + "/.well-known/jwks.json",
		"scopes_supported": rbac.All.Names(), "response_types_supported": []string{"code"}, "response_modes_supported": []string{"query"},
		"grant_types_supported":                          []string{"authorization_code", "refresh_token", "client_credentials", deviceGrant},
		"code_challenge_methods_supported":               []string{"S256"},
		"token_endpoint_auth_methods_supported":          []string{"none", "client_secret_basic", "client_secret_post"},
		"revocation_endpoint_auth_methods_supported":     []string{"none", "client_secret_basic", "client_secret_post"},
		"introspection_endpoint_auth_methods_supported":  []string{"client_secret_basic", "client_secret_post"},
		"authorization_response_iss_parameter_supported": true,
	})
}

func (s *server) tokenKeys(w http.ResponseWriter, r *http.Request) {
	keys, err := s.registry.OAuth.TokenKeys(r.Context())
	if err != nil {
		s.problem(r.Context(), err).write(w)
		return
	}
	w.Header().Set("Content-Type", "application/jwk-set+json")
	w.Header().Set("Cache-Control", "public, max-age=900") // the next key is there a day before it signs
	_, _ = w.Write(keys)
}

func answerJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the caller may be gone: nobody is left to be told
}

// An oauthForm is what a client sent.
type oauthForm struct {
	url.Values
	client, address, agent, issuer string
	secret                         secret.String // empty: the client has none
}

// readForm reads a request and the client in it, which may name itself in the header
// or in the form (RFC 6749 §2.3.1). Nothing may be there twice.
func readForm(r *http.Request) (f oauthForm, err error) {
	bad := func(why string) (oauthForm, error) {
		return f, errs.E(errs.Invalid, "%s", why)
	}
	if r.ParseForm() != nil || len(r.PostForm) == 0 {
		return bad("the request must be a form (application/x-www-form-urlencoded)")
	}
	for _, v := range r.PostForm {
		if len(v) > 1 {
			return bad("a parameter appears twice")
		}
	}
	f = oauthForm{Values: r.PostForm, client: r.PostForm.Get("client_id"), address: requestOf(r.Context()).address, agent: r.UserAgent(), issuer: nameOf(r),
		secret: secret.New(r.PostForm.Get("client_secret"))}
	id, key, ok := r.BasicAuth()
	if !ok {
		return f, nil
	}
	id, err = url.QueryUnescape(id)
	key, err2 := url.QueryUnescape(key)
	if err != nil || err2 != nil || f.client != "" && f.client != id || f.secret.Reveal() != "" {
		return bad("the client sent two sets of credentials, or malformed ones")
	}
	f.client, f.secret = id, secret.New(key)
	return f, nil
}

// oauth makes a handler of a function that returns its answer, or its refusal.
func (s *server) oauth(do func(context.Context, oauthForm) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), maxTime)
		defer cancel()
		f, err := readForm(r)
		var answer any
		if err == nil {
			answer, err = do(ctx, f)
		}
		switch {
		case err != nil:
			s.refuseOAuth(ctx, w, err)
		case answer == nil:
			w.WriteHeader(http.StatusOK)
		default:
			answerJSON(w, http.StatusOK, answer)
		}
	}
}

// refuseOAuth answers with the code that the standards have for a refusal.
func (s *server) refuseOAuth(ctx context.Context, w http.ResponseWriter, err error) {
	name, message, st := oauth.OAuthCode(err), errs.Message(err), http.StatusBadRequest
	switch code := errs.CodeOf(err); {
	case code == errs.Unauthenticated:
		name, st = "invalid_client", http.StatusUnauthorized
		w.Header().Set("WWW-Authenticate", `Basic realm="keepmq"`)
	case code == errs.Unavailable, code == errs.Internal, name == "temporarily_unavailable":
		name, st = "temporarily_unavailable", http.StatusServiceUnavailable
		if code == errs.Internal {
			message = "the server could not do this; its log says why"
		}
		s.log.ErrorContext(ctx, "request failed", "request", requestID(ctx), "err", err)
	case name != "":
	case code == errs.Denied, code == errs.NotFound:
		name = "invalid_grant"
	default:
		name = "invalid_request"
	}
	answerJSON(w, st, map[string]string{"error": name, "error_description": describable(message)})
}

// describable leaves of a message what error_description may have (RFC 6749 §5.2).
func describable(s string) string {
	return strings.Map(func(c rune) rune {
		switch {
		case c == '"':
			return '\''
		case c < ' ' || c > '~' || c == '\\':
			return '?'
		}
		return c
	}, s)
}

// tokenAnswer is the answer of the token endpoint (RFC 6749 §5.1).
type tokenAnswer struct {
	Token   string `json:"access_token"`
	Type    string `json:"token_type"`
	Expires int64  `json:"expires_in"`
	Refresh string `json:"refresh_token,omitempty"`
	Scope   string `json:"scope,omitempty"`
}

func (s *server) token(ctx context.Context, f oauthForm) (any, error) {
	var t oauth.Tokens
	var err error
	switch grant := f.Get("grant_type"); grant {
	case "client_credentials":
		var scope rbac.Set
		if scope, err = oauth.ReadScope(f.Get("scope")); err == nil {
			t, err = s.registry.Verifier.KeyTokens(ctx, f.client, f.secret, scope, f.issuer, f.address)
		}
	case "authorization_code":
		in := oauth.Redemption{ClientID: f.client, Redirect: f.Get("redirect_uri"), Code: secret.New(f.Get("code")), Verifier: secret.New(f.Get("code_verifier"))}
		t, err = s.registry.OAuth.Redeem(ctx, in, f.issuer, f.address, f.agent)
	case "refresh_token":
		var scope rbac.Set
		if scope, err = oauth.ReadScope(f.Get("scope")); err == nil {
			t, err = s.registry.OAuth.Refresh(ctx, f.client, secret.New(f.Get("refresh_token")), scope, f.issuer, f.address)
		}
	case deviceGrant:
		if f.client != oauth.CommandLine {
			return nil, errs.E(errs.Unauthenticated, "only %s signs in this way", oauth.CommandLine)
		}
		t, err = s.registry.OAuth.TakeSignIn(ctx, secret.New(f.Get("device_code")), f.address, f.agent)
	default:
		return nil, oauth.UnsupportedGrant(grant)
	}
	if err != nil {
		return nil, err
	}
	return tokenAnswer{Token: t.Access.Reveal(), Type: "Bearer", Expires: int64(time.Until(t.Expires) / time.Second), Refresh: t.Refresh.Reveal(), Scope: t.Scope.String()}, nil
}

// askDevice begins a sign-in that is approved on another screen (RFC 8628 §3.2).
func (s *server) askDevice(_ context.Context, f oauthForm) (any, error) {
	if f.client != oauth.CommandLine {
		return nil, errs.E(errs.Unauthenticated, "only %s signs in this way", oauth.CommandLine)
	}
	device, x, err := s.registry.OAuth.AskSignIn(f.address, f.agent)
	if err != nil {
		return nil, err
	}
	return map[string]any{"device_code": device.Reveal(), "user_code": x.Code, "verification_uri": f.issuer + "/device",
		"verification_uri_complete": f.issuer + "/device?code=" + x.Code,
		"expires_in":                int(oauth.SignInRequestLife / time.Second), "interval": int(oauth.SignInRequestPause / time.Second)}, nil
}

// asking returns who a client is that has a secret, and only its address for one
// that has none.
func (s *server) asking(ctx context.Context, f oauthForm) (iam.Actor, error) {
	if f.secret.Reveal() == "" {
		return iam.Actor{Address: f.address}, nil
	}
	return s.registry.Verifier.ApplicationActor(ctx, f.client, f.secret, f.address)
}

func (s *server) revokeToken(ctx context.Context, f oauthForm) (any, error) {
	who, err := s.asking(ctx, f)
	if err != nil {
		return nil, err
	}
	who.RequestID = requestID(ctx)
	return nil, s.registry.OAuth.RevokeToken(ctx, who, f.client, secret.New(f.Get("token")))
}

// An introspection says of a token what it is, or no more than that it is not good
// (RFC 7662 §2.2).
type introspection struct {
	Active   bool   `json:"active"`
	Scope    string `json:"scope,omitempty"`
	Client   string `json:"client_id,omitempty"`
	Subject  string `json:"sub,omitempty"`
	Type     string `json:"token_type,omitempty"`
	Audience string `json:"aud,omitempty"`
	Issuer   string `json:"iss,omitempty"`
	Org      string `json:"org,omitempty"`
	ID       string `json:"jti,omitempty"`
	Issued   int64  `json:"iat,omitempty"`
	Expires  int64  `json:"exp,omitempty"`
}

func (s *server) introspect(ctx context.Context, f oauthForm) (any, error) {
	who, err := s.asking(ctx, f)
	if err == nil && who.Principal.ID == "" {
		err = errs.E(errs.Unauthenticated, "only an API key may make this request")
	}
	if err != nil {
		return nil, err
	}
	x, ok, err := s.registry.OAuth.Introspect(ctx, who, secret.New(f.Get("token")))
	if err != nil || !ok {
		return introspection{}, err
	}
	return introspection{Active: true, Scope: x.Scope.String(), Client: x.Client, Subject: x.Subject, Type: "Bearer", Audience: jwt.Audience, Issuer: x.Issuer,
		Org: x.Org, ID: x.ID, Issued: x.Issued.Unix(), Expires: x.Expires.Unix()}, nil
}
