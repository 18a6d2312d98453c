package console

import (
	"net/http"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/loginservice"
	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A loginServicePage shows an organisation's login service, tests it and changes it.
type loginServicePage struct {
	frame
	said
	Service *loginservice.Status // nil: there is none
	Clients []loginservice.Client
	Next    string // the cursor of further clients
	Form    []input

	TrialForm  []input
	Trial      *loginservice.Trial // nil: none was made
	TrialRules []string
}

func (s *server) loginService(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) error {
	return s.showLoginService(w, r, actor, loginServicePage{said: what})
}

func (s *server) showLoginService(w http.ResponseWriter, r *http.Request, actor iam.Actor, p loginServicePage) (err error) {
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	all, err := s.registry.Logins.List(r.Context(), actor, p.Org.ID)
	if err != nil {
		return err
	}
	var inForm loginservice.Status
	if len(all) > 0 {
		p.Service, inForm = &all[0], all[0]
	}
	if p.Service != nil && p.mayForAll.Has(rbac.UserRead) {
		page := iam.Page{Limit: 25, After: r.URL.Query().Get("after")}
		p.Clients, p.Next, err = s.registry.Logins.Clients(r.Context(), actor, p.Org.ID, p.Service.Name, page)
		if err != nil {
			return err
		}
	}
	p.Form = refill(r, loginServiceForm(inForm)...)
	p.TrialForm = refill(r,
		input{Name: "user", Label: "User name"},
		input{Name: "password", Label: "Password", Type: "password", Max: 4096},
		input{Name: "client", Label: "Client id", Optional: true, Hint: "If this is empty, the user name is used."})
	return s.render(w, r, p.status(), "login_service.html", p)
}

// loginServiceForm returns the form that changes x, or creates a service if x has no name.
func loginServiceForm(x loginservice.Status) []input {
	form := []input{{Name: "url", Label: "URL", Type: "url", Max: 2000, Optional: true, Hint: "Leave this empty to keep the stored URL."}}
	keep := " Leave this empty to keep the stored value, unless you change the URL or the CA. Enter - to remove it."
	if x.Name == "" {
		form = []input{{Name: "name", Label: "Name", Type: "id", Max: 36}, {Name: "url", Label: "URL", Type: "url", Max: 2000}}
		keep = ""
	}
	form = append(form,
		input{Name: "format", Label: "Format of its answers", Value: x.Format, Choices: []choice{
			{httpauth.EMQX, "EMQX 5"}, {httpauth.GoAuthStatus, "mosquitto-go-auth: status"},
			{httpauth.GoAuthJSON, "mosquitto-go-auth: JSON"}, {httpauth.GoAuthText, "mosquitto-go-auth: text"}}},
		input{Name: "method", Label: "Method", Value: x.Method, Choices: []choice{{"POST", "POST"}, {"GET", "GET"}, {"PUT", "PUT"}}},
		input{Name: "encoding", Label: "Send the body as", Called: "form", Value: strconv.FormatBool(x.Form),
			Choices: []choice{{"false", "JSON"}, {"true", "A form"}}},
		input{Name: "body", Label: "Body", Type: "area", Rows: 3, Optional: true,
			Hint: "A JSON object with placeholders such as ${username}. The default has username, password and clientid." + keep},
		input{Name: "headers", Label: "Headers", Type: "area", Rows: 3, Optional: true, Secret: true, Hint: "One Name: value per line." + keep},
		input{Name: "ca", Label: "CA certificate (PEM)", Value: x.CA, Type: "area", Optional: true,
			Hint: "You need this only if the service's certificate comes from a private CA."},
		input{Name: "refusals", Label: "Other statuses for a wrong login", Value: x.Refusals, Max: 200, Optional: true,
			Hint: "List the HTTP statuses that also mean a wrong login, such as 404, 5xx."},
		input{Name: "adopt", Label: "Accepted clients", Value: strconv.FormatBool(x.Adopt),
			Choices: []choice{{"false", "Keep asking the service"}, {"true", "Adopt them as MQTT users"}},
			Hint:    "An adopted client starts a new session, and the service is never asked about it again."},
	)
	return foldNamed(form, "method", "encoding", "body", "headers", "ca", "refusals")
}

// submitLoginService handles the page's forms. A test saves nothing, and shows its result in place.
func (s *server) submitLoginService(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	if posted(r, "do") != "test" {
		return s.submitsSaying("saved", s.loginService, s.changeLoginService)(w, r, actor)
	}
	f, err := s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	login := httpauth.Login{Username: posted(r, "user"), Password: secret.New(r.PostFormValue("password")), ClientID: posted(r, "client")}
	trial, err := s.registry.Logins.Try(r.Context(), actor, f.Org.ID, posted(r, "service"), login)
	if err != nil {
		return showRefusal(w, r, actor, err, s.showLoginService, loginServicePage{})
	}
	return s.showLoginService(w, r, actor, loginServicePage{Trial: &trial, TrialRules: users.RuleLines(trial.ACL.Rules())})
}

// changeLoginService does what the form of settings or a button asks for.
func (s *server) changeLoginService(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	ctx, logins, name := r.Context(), s.registry.Logins, posted(r, "service")
	switch do := posted(r, "do"); do {
	case "delete":
		return logins.Delete(ctx, actor, org, name)
	case "disable", "enable":
		return logins.Update(ctx, actor, org, name, loginservice.Change{Disabled: new(do == "disable")})
	}
	hidden := func(field string) *string {
		switch text := posted(r, field); text {
		case "":
			return nil
		case "-":
			return new("")
		default:
			return &text
		}
	}
	change := loginservice.Change{
		URL: hidden("url"), Body: hidden("body"), Headers: hidden("headers"),
		Format: new(posted(r, "format")), Method: new(posted(r, "method")), CA: new(posted(r, "ca")),
		Form: new(posted(r, "encoding") == "true"), Adopt: new(posted(r, "adopt") == "true"), Refusals: new(posted(r, "refusals")),
	}
	if name == "" {
		return logins.Create(ctx, actor, org, posted(r, "name"), change)
	}
	return logins.Update(ctx, actor, org, name, change)
}
