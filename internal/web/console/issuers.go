package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
)

// An issuersPage lists the identity providers whose tokens clients may connect with.
type issuersPage struct {
	frame
	said
	Issuers []issuerView
	Editing string // the name of the issuer in the form; empty: a new one
	Form    []input
}

type issuerView struct {
	credentials.Issuer
	Status    credentials.KeyStatus
	RuleLines []string
}

func (s *server) issuers(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := issuersPage{said: what}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	all, _, err := s.registry.Credentials.Issuers(r.Context(), actor, p.Org.ID, iam.Page{Limit: credentials.MaxIssuers})
	if err != nil {
		return err
	}
	inForm := credentials.Issuer{Claim: "sub", IssuerOptions: credentials.IssuerOptions{Discover: true}}
	for _, i := range all {
		p.Issuers = append(p.Issuers, issuerView{i, s.registry.Credentials.KeyStatus(i), users.RuleLines(i.Rules)})
		if i.Name == r.FormValue("edit") {
			p.Editing, inForm = i.Name, i
		}
	}
	p.Form = refill(r, issuerForm(inForm)...)
	return s.render(w, r, p.status(), "issuers.html", p)
}

// issuerForm returns the form that changes i, or creates an issuer if i has no name.
func issuerForm(i credentials.Issuer) []input {
	source, clients := "fixed", "registered"
	switch {
	case i.Discover:
		source = "discover"
	case i.JWKSURL != "":
		source = "url"
	}
	if i.Unregistered {
		clients = "unregistered"
	}
	var form []input
	if i.Name == "" {
		form = append(form, input{Name: "name", Label: "Name", Type: "id", Max: 36})
	}
	form = append(form,
		input{Name: "iss", Label: "Issuer", Value: i.Issuer, Hint: "Enter the exact value of the iss claim in its tokens."},
		input{Name: "aud", Label: "Audience", Value: i.Audience, Hint: "The aud claim of a token must contain this value."},
		input{Name: "source", Label: "Keys", Value: source, Choices: []choice{
			{"discover", "Fetch them through its OpenID configuration"}, {"url", "Fetch them from the JWKS address"}, {"fixed", "Use a fixed key set"}},
			Hint: "Enter a JWKS address or a key set under More settings."},
		input{Name: "url", Label: "JWKS address", Value: i.JWKSURL, Type: "url", Max: 1000, Optional: true},
		input{Name: "jwks", Label: "Fixed key set", Type: "area", Optional: true, Secret: true,
			Hint: "Paste the public keys as JSON. Leave this empty to keep the stored keys."},
		input{Name: "ca", Label: "CA certificate (PEM)", Value: i.CA, Type: "area", Optional: true,
			Hint: "You need this only if the provider's certificate comes from a private CA."},
		input{Name: "claim", Label: "Claim that names the client", Value: i.Claim, Usual: "sub", Max: 100},
		input{Name: "client_id_claim", Label: "Claim that must equal the client id", Value: i.ClientIDClaim, Max: 100, Optional: true},
	)
	form = foldNamed(form, "url", "jwks", "ca", "claim", "client_id_claim")
	const claimsHint = "One per line, such as acl.pub. A client gets only the topics that its token lists there."
	return append(form,
		input{Name: "clients", Label: "Clients", Value: clients, Choices: []choice{
			{"registered", "Existing users and devices"}, {"unregistered", "Unregistered: each subject is a client of its own"}}},
		input{Name: "rules", Label: "The most that a token allows", Value: strings.Join(users.RuleLines(i.Rules), "\n"), Type: "area", Optional: true,
			Hint: "Required for unregistered clients. " + rulesHint},
		input{Name: "publish", Label: "Publish claims", Value: strings.Join(i.PublishClaims, "\n"), Type: "area", Optional: true, Folded: true,
			Hint: claimsHint},
		input{Name: "subscribe", Label: "Subscribe claims", Value: strings.Join(i.SubscribeClaims, "\n"), Type: "area", Optional: true, Folded: true},
	)
}

// submitIssuer handles the page's forms. Fetching keys is not a save, so it has its own message.
func (s *server) submitIssuer(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	outcome := "saved"
	if posted(r, "do") == "refresh" {
		outcome = "keys-fetched"
	}
	return s.submitsSaying(outcome, s.issuers, s.changeIssuer)(w, collectWarnings(r), actor)
}

// changeIssuer does what a form or a button of the page asks for.
func (s *server) changeIssuer(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	ctx, service := r.Context(), s.registry.Credentials
	switch do, name := posted(r, "do"), posted(r, "issuer"); do {
	case "delete":
		return service.DeleteIssuer(ctx, actor, org, name)
	case "refresh":
		_, err := service.RefreshIssuer(ctx, actor, org, name)
		return err
	case "disable", "enable":
		_, err := service.UpdateIssuer(ctx, actor, credentials.Issuer{Org: org, Name: name}, func(o *credentials.IssuerOptions) {
			o.Disabled = do == "disable"
		})
		return err
	}
	i, err := postedIssuer(r, org)
	if err != nil {
		return err
	}
	if posted(r, "edit") == "" {
		if !i.Fetches() {
			i.Algorithms = jwt.Algorithms()
		}
		_, err = service.CreateIssuer(ctx, actor, i)
		return err
	}
	i.Name = posted(r, "edit")
	_, err = service.UpdateIssuer(ctx, actor, i, func(o *credentials.IssuerOptions) {
		disabled := o.Disabled
		*o = i.IssuerOptions
		o.Disabled = disabled
	})
	return err
}

// postedIssuer reads issuerForm.
func postedIssuer(r *http.Request, org auth.OrgID) (i credentials.Issuer, err error) {
	i = credentials.Issuer{Org: org, Name: posted(r, "name"), Issuer: posted(r, "iss"), Audience: posted(r, "aud"), Claim: posted(r, "claim")}
	i.IssuerOptions = credentials.IssuerOptions{CA: posted(r, "ca"), Unregistered: posted(r, "clients") == "unregistered",
		ClientIDClaim: posted(r, "client_id_claim"), PublishClaims: postedClaims(r, "publish"), SubscribeClaims: postedClaims(r, "subscribe")}
	i.Rules, err = users.ParseRules(posted(r, "rules"))
	if err != nil {
		return i, err
	}
	source, keys := posted(r, "source"), posted(r, "jwks")
	switch {
	case source != "fixed" && keys != "":
		err = errs.E(errs.Invalid, "keys: choose a fixed key set, or leave that field empty")
	case source == "discover" && posted(r, "url") != "" && posted(r, "edit") == "":
		err = errs.E(errs.Invalid, "keys: choose to fetch them from the JWKS address, or leave that field empty")
	case source == "discover":
		i.Discover = true
	case source == "url" && posted(r, "url") == "":
		err = errs.E(errs.Invalid, "keys: give the JWKS address")
	case source == "url":
		i.JWKSURL = posted(r, "url")
	case keys != "":
		i.Keys, err = jwt.ParseKeys([]byte(keys))
	}
	return i, err
}

// postedClaims returns the lines of a field that are not empty.
func postedClaims(r *http.Request, field string) []string {
	var claims []string
	for line := range strings.Lines(posted(r, field)) {
		if claim := strings.TrimSpace(line); claim != "" {
			claims = append(claims, claim)
		}
	}
	return claims
}
