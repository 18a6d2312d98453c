package console

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

// The pages to which others send people, who then may have to sign in first.
const (
	authorizePath = "/authorize"
	devicePath    = "/device"
)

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
