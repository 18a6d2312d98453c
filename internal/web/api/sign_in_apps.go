package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oauth"
)

func (s *server) signInAppRoutes(r router) {
	get(r, "/orgs/{org}/sign-in-apps", "list-sign-in-apps", "List the OAuth applications that act for people",
		byOrg(s.registry.OAuth.SignInApps, listOf(signInApp)))
	replace(r, "/orgs/{org}/sign-in-apps/{id}", "put-sign-in-app", "Create or change an OAuth application; reducing its scope signs its users out",
		s.putSignInApp)
	remove(r, "/orgs/{org}/sign-in-apps/{id}", "delete-sign-in-app", "Delete an OAuth application and revoke its access",
		doByID[InSignInApp](s.registry.OAuth.DeleteSignInApp))
}

// SignInApp is an application of an organisation that people sign in to.
type SignInApp struct {
	ID          string    `json:"id"`
	ClientID    string    `json:"client_id" doc:"The OAuth client ID. The client uses PKCE and has no secret."`
	Name        string    `json:"name"`
	Redirects   []string  `json:"redirects"`
	Permissions []string  `json:"permissions"`
	Disabled    bool      `json:"disabled"`
	Created     time.Time `json:"created"`
}

func signInApp(x oauth.SignInApp) SignInApp {
	return SignInApp{ID: x.ID, ClientID: x.ClientID(), Name: x.Name, Redirects: x.Redirects, Permissions: x.Permissions, Disabled: x.Disabled, Created: utc(x.Created)}
}

type InSignInApp struct {
	InOrg
	ID string `path:"id" minLength:"1" maxLength:"36" doc:"The application."`
}

func (in InSignInApp) id() string { return in.ID }

// SignInAppSettings are what such an application is made of beside its id.
type SignInAppSettings struct {
	Name        string   `json:"name,omitempty" maxLength:"100" doc:"Shown to the people who approve it; default: its id."`
	Redirects   []string `json:"redirects" minItems:"1" maxItems:"10" doc:"The exact redirect URIs: https, or http://127.0.0.1 and http://[::1] with any port."`
	Permissions []string `json:"permissions" minItems:"1" maxItems:"100" doc:"The permissions that it may request."`
	Disabled    bool     `json:"disabled,omitempty"`
}

func (s *server) putSignInApp(ctx context.Context, actor iam.Actor, in *struct {
	InSignInApp
	Body SignInAppSettings
}) (*body[SignInApp], error) {
	b := in.Body
	x, err := s.registry.OAuth.PutSignInApp(ctx, actor, oauth.SignInApp{Org: in.org(), ID: in.ID, Name: b.Name, Redirects: b.Redirects, Permissions: b.Permissions, Disabled: b.Disabled})
	return reply(x, err, signInApp)
}
