package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/users"
)

func (s *server) loginServiceRoutes(r router) {
	const all, one = "/orgs/{org}/login-services", "/orgs/{org}/login-services/{name}"
	get(r, all, "list-login-services", "List the organisation's login service", byOrg(s.registry.Logins.List, listOf(loginService)))
	create(r, all, "create-login-service", "Have an HTTPS service decide about unknown user names", s.createLoginService)
	single(r, one, "get-login-service", "Show a login service", byID[InLoginService](s.registry.Logins.Get, loginService))
	update(r, one, "update-login-service", "Change a login service; its clients must log in again", s.updateLoginService)
	remove(r, one, "delete-login-service", "Delete a login service and its clients' sessions",
		doByID[InLoginService](s.registry.Logins.Delete))
	act(r, one+"/test", "test-login-service", "Ask a login service about a user name and password", s.testLoginService)
	get(r, one+"/clients", "list-login-clients", "List the user names that depend on a login service", s.listLoginClients)
}

// InLoginService names a login service in a path.
type InLoginService struct {
	InOrg
	Name string `path:"name" minLength:"1" maxLength:"36" doc:"The login service."`
}

func (in InLoginService) id() string { return in.Name }

// LoginServiceOptions are the settings of a login service that have defaults.
type LoginServiceOptions struct {
	Method   *string `json:"method,omitempty" enum:"POST,GET,PUT" doc:"Default: POST."`
	Form     *bool   `json:"form,omitempty" nullable:"true" doc:"Send the body as a form, and not as JSON."`
	Body     *string `json:"body,omitempty" nullable:"true" maxLength:"4000" doc:"A JSON object with placeholders; never shown."`
	Headers  *string `json:"headers,omitempty" nullable:"true" maxLength:"4000" doc:"Lines of Name: value; never shown."`
	CA       *string `json:"ca,omitempty" nullable:"true" maxLength:"16000" doc:"The service's CA in PEM; default: the system's."`
	Refusals *string `json:"refusals,omitempty" nullable:"true" maxLength:"200" doc:"Further statuses with which it refuses a login, as in 404, 5xx."`
	Adopt    *bool   `json:"adopt,omitempty" nullable:"true" doc:"Turn each client that the service accepts into an MQTT user."`
	Disabled *bool   `json:"disabled,omitempty" nullable:"true" doc:"Refuse its clients, and keep their sessions."`
}

func (o LoginServiceOptions) change(address, format *string) loginservice.Change {
	return loginservice.Change{URL: address, Format: format, Method: o.Method, Form: o.Form, Body: o.Body, Headers: o.Headers,
		CA: o.CA, Refusals: o.Refusals, Adopt: o.Adopt, Disabled: o.Disabled}
}

// NewLoginService is the request to create a login service.
type NewLoginService struct {
	Name   string `json:"name" minLength:"1" maxLength:"36"`
	URL    string `json:"url" minLength:"1" maxLength:"2000" doc:"An https URL. Its path and query are never shown."`
	Format string `json:"format" enum:"emqx,go-auth-status,go-auth-json,go-auth-text" doc:"How the service answers."`
	LoginServiceOptions
}

// LoginServiceChange changes the settings that it has.
type LoginServiceChange struct {
	URL    *string `json:"url,omitempty" minLength:"1" maxLength:"2000" doc:"With another URL or CA, give headers and body again."`
	Format *string `json:"format,omitempty" enum:"emqx,go-auth-status,go-auth-json,go-auth-text" doc:"How the service answers."`
	LoginServiceOptions
}

// LoginService is an HTTPS service that decides about the user names that KeepMQ does not know.
type LoginService struct {
	Name        string     `json:"name"`
	URL         string     `json:"url" doc:"Without its path and query."`
	Format      string     `json:"format"`
	Method      string     `json:"method"`
	Form        bool       `json:"form"`
	BodyFields  []string   `json:"body_fields,omitempty"`
	HeaderNames []string   `json:"header_names,omitempty"`
	CA          string     `json:"ca,omitempty"`
	Refusals    string     `json:"refusals,omitempty"`
	Adopt       bool       `json:"adopt"`
	Disabled    bool       `json:"disabled"`
	Created     time.Time  `json:"created"`
	Changed     time.Time  `json:"changed"`
	Dependent   int64      `json:"dependent" doc:"The user names that have logged in through it within a year, and are no MQTT users."`
	Noted       int64      `json:"noted" doc:"How many of those have a note."`
	Adopted     int64      `json:"adopted" doc:"How many MQTT users it has created."`
	LastLogin   *time.Time `json:"last_login,omitempty" doc:"The latest login of a dependent client."`
	Problem     string     `json:"problem,omitempty" doc:"Why the latest call gave no verdict."`
}

func loginService(x loginservice.Status) LoginService {
	return LoginService{
		Name: x.Name, URL: x.URL, Format: x.Format, Method: x.Method, Form: x.Form, BodyFields: x.BodyFields, HeaderNames: x.HeaderNames,
		CA: x.CA, Refusals: x.Refusals, Adopt: x.Adopt, Disabled: x.Disabled, Created: utc(x.Created), Changed: utc(x.Changed),
		Dependent: x.Dependent, Noted: x.Noted, Adopted: x.Adopted, LastLogin: optional(x.LastLogin), Problem: x.Problem,
	}
}

// LoginClient is a user name that depends on a login service.
type LoginClient struct {
	Name      string    `json:"name"`
	LastLogin time.Time `json:"last_login"`
	Note      string    `json:"note,omitempty" doc:"Why it was not adopted, and where it has fewer rights than the answer gave."`
}

// LoginTrial is a login to ask a service about.
type LoginTrial struct {
	User     string `json:"user" minLength:"1" maxLength:"1000" doc:"Without the organisation's prefix."`
	Password string `json:"password" maxLength:"16000"`
	ClientID string `json:"client_id,omitempty" maxLength:"1000" doc:"Default: the user name."`
}

// LoginVerdict is what a login service answered.
type LoginVerdict struct {
	Result       string     `json:"result" enum:"allowed,denied,unavailable"`
	Reason       string     `json:"reason,omitempty" doc:"Why it is not allowed."`
	Superuser    bool       `json:"superuser"`
	Rules        []string   `json:"rules,omitempty" doc:"The client's own rules, which follow the organisation's. The last match decides."`
	Expires      *time.Time `json:"expires,omitempty"`
	Notes        []string   `json:"notes,omitempty"`
	Milliseconds int64      `json:"milliseconds" doc:"How long the call took."`
}

func (s *server) createLoginService(ctx context.Context, actor iam.Actor, in *inOrgBody[NewLoginService]) (*created[LoginService], error) {
	x := in.Body
	if err := s.registry.Logins.Create(ctx, actor, in.org(), x.Name, x.change(&x.URL, &x.Format)); err != nil {
		return nil, err
	}
	made, err := s.registry.Logins.Get(ctx, actor, in.org(), x.Name)
	if err != nil {
		return nil, err
	}
	return &created[LoginService]{Location: base + "/orgs/" + in.Org + "/login-services/" + x.Name, Body: loginService(made)}, nil
}

func (s *server) updateLoginService(ctx context.Context, actor iam.Actor, in *struct {
	InLoginService
	Body LoginServiceChange
}) (*body[LoginService], error) {
	if err := s.registry.Logins.Update(ctx, actor, in.org(), in.Name, in.Body.change(in.Body.URL, in.Body.Format)); err != nil {
		return nil, err
	}
	changed, err := s.registry.Logins.Get(ctx, actor, in.org(), in.Name)
	return reply(changed, err, loginService)
}

func (s *server) testLoginService(ctx context.Context, actor iam.Actor, in *struct {
	InLoginService
	Body LoginTrial
}) (*body[LoginVerdict], error) {
	login := httpauth.Login{Username: in.Body.User, Password: secret.New(in.Body.Password), ClientID: in.Body.ClientID}
	trial, err := s.registry.Logins.Try(ctx, actor, in.org(), in.Name, login)
	return reply(trial, err, func(t loginservice.Trial) LoginVerdict {
		return LoginVerdict{Result: t.Result, Reason: t.Reason, Superuser: t.Superuser, Rules: users.RuleLines(t.ACL.Rules()),
			Expires: optional(t.Expires), Notes: t.Notes, Milliseconds: t.Took.Milliseconds()}
	})
}

func (s *server) listLoginClients(ctx context.Context, actor iam.Actor, in *struct {
	InLoginService
	InPage
}) (*body[list[LoginClient]], error) {
	all, next, err := s.registry.Logins.Clients(ctx, actor, in.org(), in.Name, in.page())
	return replyPage(all, next, err, func(c loginservice.Client) LoginClient { return LoginClient{c.Name, utc(c.LastLogin), c.Note} })
}
