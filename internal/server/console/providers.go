package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A providersPage lists the OpenID Connect providers of an organisation.
type providersPage struct {
	frame
	said
	Providers []people.SignInProvider
	Callback  string
	Form      []input
}

func (s *server) providers(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := providersPage{said: what, Callback: "https://" + r.Host + callbackPath}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	if p.Providers, err = s.registry.People.SignInProviders(r.Context(), actor, p.Org.ID); err != nil {
		return err
	}
	p.Form = refill(r,
		input{Name: "name", Label: "Name", Type: "id"},
		input{Name: "issuer", Label: "Issuer URL", Type: "url"},
		input{Name: "client", Label: "Client id"},
		input{Name: "secret", Label: "Client secret", Type: "password", Max: 1000, Optional: true},
		input{Name: "roles", Label: "Roles", Type: "area", Hint: "One GROUP=ROLE per line. The first match counts.", Example: "engineers=member"},
		input{Name: "claim", Label: "Groups claim", Value: "groups"},
		input{Name: "scopes", Label: "Scopes besides openid", Value: "profile email", Optional: true},
		input{Name: "factors", Label: "Values of amr or acr that count as a second factor", Optional: true},
	)
	return s.render(w, r, p.status(), "providers.html", p)
}

func (s *server) submitProvider(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	r = collectWarnings(r)
	if err := s.changeProvider(r, actor, f.Org.ID); err != nil {
		return showRefusal(w, r, actor, err, s.providers, said{})
	}
	return s.warnAndLeadTo(w, r, actor, r.URL.Path, f.Org.ID, "saved")
}

// changeProvider adds or deletes a provider.
func (s *server) changeProvider(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	if posted(r, "do") == "delete" {
		return s.registry.People.DeleteSignInProvider(r.Context(), actor, org, posted(r, "provider"))
	}
	p := people.SignInProvider{Org: org, Name: posted(r, "name"), Issuer: posted(r, "issuer"), ClientID: posted(r, "client"),
		GroupsClaim: posted(r, "claim"), Scopes: strings.Fields(posted(r, "scopes")), SecondFactor: strings.Fields(posted(r, "factors"))}
	for line := range strings.Lines(posted(r, "roles")) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		i := strings.LastIndexByte(line, '=') // LDAP group names contain "="
		if i < 0 {
			return errs.E(errs.Invalid, "roles: write %.60q as GROUP=ROLE", line)
		}
		p.Roles = append(p.Roles, people.GroupRole{Group: strings.TrimSpace(line[:i]), Role: strings.TrimSpace(line[i+1:])})
	}
	all, err := s.registry.People.SignInProviders(r.Context(), actor, org)
	if err != nil {
		return err
	}
	// Replacing a provider by accident would sign its people out.
	if slices.ContainsFunc(all, func(x people.SignInProvider) bool { return x.Name == p.Name }) {
		return errs.E(errs.Conflict, "provider %q exists; choose another name", p.Name)
	}
	_, err = s.registry.People.PutSignInProvider(r.Context(), actor, p, secret.New(posted(r, "secret")))
	return err
}
