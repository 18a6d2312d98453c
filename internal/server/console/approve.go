package console

import (
	"encoding/base64"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// The pages to which others send people, who then may have to sign in first.
const (
	authorizePath = "/authorize"
	devicePath    = "/device"
	nextCookie    = "__Host-keepmq-next"
	nextLife      = 10 * time.Minute
	maxNext       = 3000 // bytes
)

// asked makes a handler of a page to which others send people. The browser does not
// send the session's cookie on a way that another site began, so whoever seems not to
// be signed in goes on by way of the first page: that asks again, and has them sign in.
func (s *server) asked(f handler) http.Handler {
	known := s.person(f)
	return s.page(func(w http.ResponseWriter, r *http.Request) error {
		if _, err := s.session(r); err == nil || errs.CodeOf(err) != errs.Unauthenticated {
			known.ServeHTTP(w, r)
			return nil
		}
		next := r.URL.RequestURI()
		if len(next) > maxNext {
			return errs.E(errs.Invalid, "This address is too long.")
		}
		http.SetCookie(w, &http.Cookie{Name: nextCookie, Value: base64.RawURLEncoding.EncodeToString([]byte(next)), Path: "/", MaxAge: int(nextLife / time.Second),
			Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode})
		return s.lead(w, r, leadPage{Title: "One moment", To: "/"})
	})
}

// goOn sends somebody who has signed in to where they were sent before, and reports
// whether there is such a place.
func (s *server) goOn(w http.ResponseWriter, r *http.Request) bool {
	c, err := r.Cookie(nextCookie)
	if err != nil || r.URL.RawQuery != "" {
		return false
	}
	http.SetCookie(w, &http.Cookie{Name: nextCookie, Path: "/", MaxAge: -1, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode})
	next, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil {
		return false
	}
	u, err := url.ParseRequestURI(string(next))
	if err != nil || u.IsAbs() || u.Host != "" || u.Path != authorizePath && u.Path != devicePath && !strings.HasPrefix(u.Path, alarmPages) {
		return false
	}
	http.Redirect(w, r, (&url.URL{Path: u.Path, RawQuery: u.RawQuery}).String(), http.StatusSeeOther)
	return true
}

// A leadPage leads on by itself: a form must not lead to another site, and a page may.
type leadPage struct{ Title, Text, To string }

func (s *server) lead(w http.ResponseWriter, r *http.Request, p leadPage) error {
	w.Header().Set("Refresh", "0; url="+p.To)
	return s.render(w, r, http.StatusOK, "lead.html", p)
}

// An authorizePage asks whether an application may work in somebody's name.
type authorizePage struct {
	Person string
	App    oauth.SignInApp
	Host   string // where the browser goes then
	May    []string
	Fields []auditField // the request again, for the form
}

var authorizeFields = []string{"response_type", "client_id", "redirect_uri", "scope", "state", "code_challenge", "code_challenge_method"}

// readAuthorization reads a request of an application. What may be said to it is
// answered there, and done is true.
func (s *server) readAuthorization(w http.ResponseWriter, r *http.Request, q url.Values) (x oauth.Authorization, done bool, err error) {
	for _, name := range authorizeFields {
		if len(q[name]) > 1 {
			return x, false, errs.E(errs.Invalid, "The application's request is malformed: %s appears twice.", name)
		}
	}
	x, err = s.registry.OAuth.ReadAuthorization(r.Context(), oauth.AuthorizationRequest{Type: q.Get("response_type"), ClientID: q.Get("client_id"),
		Redirect: q.Get("redirect_uri"), Scope: q.Get("scope"), Challenge: q.Get("code_challenge"), Method: q.Get("code_challenge_method")})
	if code := oauth.OAuthCode(err); code != "" && x.Redirect != "" {
		err = s.answerApp(w, r, x, url.Values{"error": {code}, "error_description": {errs.Message(err)}}, q.Get("state"))
		return x, true, err
	}
	if err != nil && errs.CodeOf(err) == errs.Unauthenticated {
		err = errs.E(errs.NotFound, "There is no such application.")
	}
	return x, false, err
}

// answerApp sends the browser back to an application.
func (s *server) answerApp(w http.ResponseWriter, r *http.Request, x oauth.Authorization, answer url.Values, state string) error {
	if state != "" {
		answer.Set("state", state)
	}
	answer.Set("iss", (&url.URL{Scheme: "https", Host: r.Host}).String()) // RFC 9207
	to := x.Redirect + "?" + answer.Encode()
	if strings.Contains(x.Redirect, "?") {
		to = x.Redirect + "&" + answer.Encode()
	}
	return s.lead(w, r, leadPage{Title: "Back to " + x.App.Name, Text: "You can close this page if nothing happens.", To: to})
}

// authorize asks somebody who is signed in.
func (s *server) authorize(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	q := r.URL.Query()
	x, done, err := s.readAuthorization(w, r, q)
	if err != nil || done {
		return err
	}
	me, err := s.registry.People.Person(r.Context(), actor, actor.Principal.ID)
	if err != nil {
		return err
	}
	to, err := url.Parse(x.Redirect)
	if err != nil {
		return errs.E(errs.Invalid, "The application's request is malformed.")
	}
	p := authorizePage{Person: me.Name, App: x.App, Host: to.Host, May: rbac.About(x.Scope)}
	for _, name := range authorizeFields {
		p.Fields = append(p.Fields, auditField{Name: name, Value: q.Get(name)})
	}
	return s.render(w, r, http.StatusOK, "authorize.html", p)
}

// authorized takes the answer.
func (s *server) authorized(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if err := r.ParseForm(); err != nil {
		return errs.E(errs.Invalid, "The request is not a form.")
	}
	x, done, err := s.readAuthorization(w, r, r.PostForm)
	if err != nil || done {
		return err
	}
	state := r.PostForm.Get("state")
	if r.PostForm.Get("answer") != "yes" {
		return s.answerApp(w, r, x, url.Values{"error": {"access_denied"}}, state)
	}
	code, err := s.registry.OAuth.Approve(r.Context(), actor, x)
	if err != nil {
		return err
	}
	return s.answerApp(w, r, x, url.Values{"code": {code.Reveal()}}, state)
}

// A devicePage signs a command line in.
type devicePageData struct {
	Person  string
	Request oauth.SignInRequest // without a code: it is asked for
	Typed   string
	Wrong   string
	Done    string
}

// device shows which command line waits under a code.
func (s *server) device(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	me, err := s.registry.People.Person(r.Context(), actor, actor.Principal.ID)
	if err != nil {
		return err
	}
	p, status := devicePageData{Person: me.Name, Typed: r.URL.Query().Get("code")}, http.StatusOK
	if p.Typed != "" {
		if p.Request, err = s.registry.OAuth.SignInRequest(actor, p.Typed); err != nil {
			p.Wrong, status = errs.Message(err), http.StatusNotFound
		}
	}
	return s.render(w, r, status, "device.html", p)
}

// deviceDecided takes the answer.
func (s *server) deviceDecided(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	me, err := s.registry.People.Person(r.Context(), actor, actor.Principal.ID)
	if err != nil {
		return err
	}
	p, status := devicePageData{Person: me.Name, Done: "The sign-in was denied."}, http.StatusOK
	yes := r.PostFormValue("answer") == "yes"
	if yes {
		p.Done = "The command line is signed in. You can close this page."
	}
	if err := s.registry.OAuth.DecideSignIn(actor, r.PostFormValue("code"), yes); err != nil {
		p.Done, p.Wrong, status = "", errs.Message(err), http.StatusNotFound
	}
	return s.render(w, r, status, "device.html", p)
}
