package console

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/oidc"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Sealer is the part of keyring.Ring that a browser's part of an attempt to sign
// in is sealed with.
type Sealer interface {
	Seal(purpose string, plaintext []byte) ([]byte, error)
	Open(purpose string, sealed []byte) ([]byte, error)
}

// Each attempt has a cookie of its own, whose name is attemptCookie and the attempt's state, so that several tabs can sign in.
// It is sent along when the provider sends the browser back to us, as the cookie of a session is not.
const (
	attemptCookie  = "__Host-keepmq-attempt-"
	attemptPurpose = "console/sign-in attempt"
	attemptLife    = 10 * time.Minute
	callbackPath   = "/sign-in/callback"
	maxTabs        = 8       // attempts that one browser keeps
	maxAttempts    = 100_000 // whose end is remembered
)

// An attempt is one to sign in through a provider, as its browser keeps it.
type attempt struct {
	Org      auth.OrgID
	Name     string
	Redirect string
	Ends     time.Time
	Join     bool // the person wants to join it with an account that they have
	oidc.Attempt
}

// ended remembers the attempts that were finished: each is good once.
type ended struct {
	mu     sync.Mutex // guards states
	states map[string]time.Time
}

// has reports whether state was taken.
func (e *ended) has(state string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, taken := e.states[state]
	return taken
}

// take reports whether state was not taken before.
func (e *ended) take(state string, until, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.states == nil {
		e.states = map[string]time.Time{}
	}
	if _, taken := e.states[state]; taken {
		return false
	}
	if len(e.states) >= maxAttempts {
		for s, end := range e.states {
			if !now.Before(end) {
				delete(e.states, s)
			}
		}
		if len(e.states) >= maxAttempts {
			return false
		}
	}
	e.states[state] = until
	return true
}

// An organisationPage shows through whom the people of an organisation sign in.
type organisationPage struct {
	Org   string
	Names []string
	None  bool
	Wrong string
}

// signInOrganisation asks for an organisation, and shows its providers. The way to
// them is a link: a form must not lead to another site.
func (s *server) signInOrganisation(w http.ResponseWriter, r *http.Request) error {
	p := organisationPage{Org: r.URL.Query().Get("org")}
	if org, err := auth.ParseOrgID(p.Org); err == nil && s.oidc != nil {
		if p.Names, err = s.registry.People.SignInNames(r.Context(), org); err != nil {
			return err
		}
	}
	p.None = p.Org != "" && len(p.Names) == 0
	return s.render(w, r, http.StatusOK, "organisation.html", p)
}

// through returns a provider, and what package oidc has to know of it.
func (s *server) through(ctx context.Context, org auth.OrgID, name, redirect string) (people.SignInProvider, oidc.Provider, error) {
	if s.oidc == nil {
		return people.SignInProvider{}, oidc.Provider{}, errs.E(errs.NotFound, "there is no such sign-in")
	}
	p, key, err := s.registry.People.SignInThrough(ctx, org, name)
	endpoint := p.Endpoint(key)
	endpoint.Redirect = redirect
	return p, endpoint, err
}

// signInWith sends a browser to a provider.
func (s *server) signInWith(w http.ResponseWriter, r *http.Request) error {
	x := attempt{Org: auth.OrgID(r.PathValue("org")), Name: r.PathValue("name"), Join: r.URL.Query().Has("join"),
		Redirect: (&url.URL{Scheme: "https", Host: r.Host, Path: callbackPath}).String()}
	return s.beginAttempt(w, r, x, false)
}

func (s *server) beginAttempt(w http.ResponseWriter, r *http.Request, x attempt, onlineOnly bool) error {
	_, provider, err := s.through(r.Context(), x.Org, x.Name, x.Redirect)
	if err != nil {
		return err
	}
	provider.OnlineOnly = onlineOnly
	to, made, err := s.oidc.Begin(r.Context(), provider)
	if err != nil {
		s.reportFailure(r.Context(), x, err)
		return err
	}
	x.Attempt, x.Ends = made, time.Now().Add(attemptLife)
	sealed, err := s.sealValue(attemptPurpose, x)
	if err != nil {
		return err
	}
	// Browsers send older cookies first. Without a bound, the cookies would outgrow a request's header.
	earlier := slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, attemptCookie) })
	for _, c := range earlier[:max(0, len(earlier)-maxTabs+1)] {
		setAttemptCookie(w, c.Name, "", -1)
	}
	setAttemptCookie(w, attemptCookie+x.State, sealed, int(attemptLife/time.Second))
	return redirect(w, r, to)
}

func setAttemptCookie(w http.ResponseWriter, name, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

// sealValue returns a value as a text that a browser can keep, but can neither read nor change.
func (s *server) sealValue(purpose string, value any) (string, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return "", err
	}
	sealed, err := s.seal.Seal(purpose, text)
	return base64.RawURLEncoding.EncodeToString(sealed), err
}

// openValue reads a result of sealValue, and reports whether it is one.
func (s *server) openValue(purpose, text string, value any) bool {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || s.seal == nil {
		return false
	}
	plain, err := s.seal.Open(purpose, sealed)
	return err == nil && json.Unmarshal(plain, value) == nil
}

var errAttemptOver = errs.E(errs.Denied, "this sign-in has expired, or started in another browser; start again")

// takeAttempt returns what the browser kept of the attempt that a provider answers, and ends it.
func (s *server) takeAttempt(w http.ResponseWriter, r *http.Request) (x attempt, err error) {
	c, err := r.Cookie(attemptCookie + r.URL.Query().Get("state"))
	if err != nil {
		return x, errAttemptOver
	}
	setAttemptCookie(w, c.Name, "", -1)
	if !s.openValue(attemptPurpose, c.Value, &x) || !time.Now().Before(x.Ends) || !s.finished.take(x.State, x.Ends, time.Now()) {
		return x, errAttemptOver
	}
	return x, nil
}

// signInCallback is where a provider sends the browser back to.
func (s *server) signInCallback(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	x, err := s.takeAttempt(w, r)
	if err != nil {
		return s.refuseExternal(w, r, x.Org, err)
	}
	p, provider, err := s.through(ctx, x.Org, x.Name, x.Redirect)
	if err != nil {
		return s.refuseExternal(w, r, x.Org, err)
	}
	id, err := s.oidc.Finish(ctx, provider, x.Attempt, r.URL.Query())
	if errors.Is(err, oidc.ErrNoOfflineAccess) { // that must not keep anybody from signing in
		s.log.InfoContext(ctx, "a sign-in provider refuses offline access; signing in without it", "org", x.Org, "provider", x.Name)
		return s.beginAttempt(w, r, x, true)
	}
	if err != nil {
		s.reportFailure(ctx, x, err)
		return s.refuseExternal(w, r, x.Org, err)
	}
	if err := s.Alerts.ProviderWorked(ctx, x.Org, x.Name); err != nil {
		s.log.ErrorContext(ctx, "cannot resolve the alert about a sign-in provider", "org", x.Org, "provider", x.Name, "err", err)
	}
	if x.Join {
		return s.offerJoin(w, r, p, id, nil)
	}
	token, _, err := s.registry.People.SignInExternal(ctx, p, people.ExternalOf(id), address(r), r.UserAgent())
	if join, isJoin := errors.AsType[*people.JoinError](err); isJoin {
		return s.offerJoin(w, r, p, id, join)
	}
	if err != nil {
		return s.refuseExternal(w, r, x.Org, err)
	}
	return s.enterExternal(w, r, p, id, token)
}

// enterExternal ends a sign-in through a provider. Its page leads on by itself: the browser sends
// the cookie of the session only where it was not led by another site.
func (s *server) enterExternal(w http.ResponseWriter, r *http.Request, p people.SignInProvider, id oidc.Identity, token secret.String) error {
	if id.Email == "" || !id.EmailVerified {
		if err := s.Alerts.ProviderLeftOutAddress(r.Context(), p.Org, p.Name, id.Email != ""); err != nil {
			s.log.ErrorContext(r.Context(), "cannot raise an alert about a sign-in provider", "org", p.Org, "provider", p.Name, "err", err)
		}
	}
	setCookie(w, token)
	w.Header().Set("Refresh", "0; url=/")
	return s.render(w, r, http.StatusOK, "signedin.html", nil)
}

// refuseExternal shows why a sign-in through a provider has failed.
func (s *server) refuseExternal(w http.ResponseWriter, r *http.Request, org auth.OrgID, refusal error) error {
	code := errs.CodeOf(refusal)
	if code == errs.Internal {
		return refusal
	}
	status := http.StatusUnauthorized
	if code == errs.Unavailable || code == errs.Exhausted {
		status = http.StatusServiceUnavailable
	}
	s.registry.Refusals.NoteRefusal(refusals.NotedRefusal{Class: refusals.RefusedSession, Address: address(r)})
	return s.render(w, r, status, "organisation.html", organisationPage{Org: string(org), Wrong: errs.Message(refusal)})
}

// reportFailure logs why a provider has named nobody, and raises an alert if an administrator must act.
func (s *server) reportFailure(ctx context.Context, x attempt, failure error) {
	if ctx.Err() != nil { // the browser has gone
		return
	}
	s.log.WarnContext(ctx, "single sign-on failed", "org", x.Org, "provider", x.Name, "err", failure)
	var ofProvider *oidc.ProviderError
	if !errors.As(failure, &ofProvider) {
		return
	}
	// Anybody can start a sign-in, and must not cause a write with each.
	bucket := ratelimit.Bucket[string]{Key: string(x.Org) + "/" + x.Name, Every: 10 * time.Second, Burst: 5}
	if s.providerAlerts.Take(time.Now(), bucket) > 0 {
		return
	}
	if err := s.Alerts.ProviderFailed(ctx, x.Org, x.Name, errs.Message(failure)); err != nil {
		s.log.ErrorContext(ctx, "cannot raise an alert about a sign-in provider", "org", x.Org, "provider", x.Name, "err", err)
	}
}
