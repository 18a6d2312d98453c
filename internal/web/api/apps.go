package api

import (
	"context"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *server) appRoutes(r router) {
	get(r, "/orgs/{org}/apps", "list-apps", "List API keys", byPage(s.registry.Applications.Applications, app))
	create(r, "/orgs/{org}/apps", "create-app", "Create an API key; its token is shown once", s.createApp)
	single(r, "/orgs/{org}/apps/{key}", "get-app", "Show an API key", s.getApp)
	update(r, "/orgs/{org}/apps/{key}", "update-app", "Disable or enable an API key, or give it other rights", s.updateApp)
	remove(r, "/orgs/{org}/apps/{key}", "delete-app", "Delete an API key", doByID[InApp](s.registry.Applications.DeleteApplication))
	act(r, "/orgs/{org}/apps/{key}/token", "rotate-app-token", "Replace an API key's token", s.rotateAppToken)
}

// App is an API key as the API shows it.
type App struct {
	Key      string    `json:"key" doc:"The user name of the application, at MQTT and here."`
	Name     string    `json:"name,omitempty"`
	Disabled bool      `json:"disabled"`
	Created  time.Time `json:"created"`
	AppRights
	Maker string `json:"maker,omitempty" doc:"The person or API key that owns it. It never has more rights than its owner. Absent: KeepMQ itself."`

	MakerName  string     `json:"maker_name,omitempty" doc:"The owner's name, if the caller may know it."`
	MakerUntil *time.Time `json:"maker_until,omitempty" doc:"When the membership ends on which it stands; absent: never."`
	Lapse      string     `json:"lapse,omitempty" doc:"Why its owner keeps it from working, such as owner_suspended or owner_expired; absent: they do not."`
	Problem    string     `json:"problem,omitempty" doc:"The lapse in words, with its remedy."`
	Narrowed   bool       `json:"narrowed,omitempty" doc:"It works, but cannot use all of its rights, because its owner lacks some."`
}

// AppRights are what an API key may do.
type AppRights struct {
	Role        string   `json:"role" minLength:"1" maxLength:"36" doc:"The role that limits what it may do."`
	Permissions []string `json:"permissions,omitempty" maxItems:"64" doc:"A subset of the role's permissions; none: all of them. Only [] lifts a subset."`
	GroupLimit
}

// A GroupLimit says which devices some rights cover. A change that has neither field keeps both.
type GroupLimit struct {
	Limited *bool    `json:"limited,omitempty" doc:"Limit its rights to the devices in groups. Only false lifts a limit."`
	Groups  []string `json:"groups,omitempty" maxItems:"10" doc:"Resource groups. Not in lists."`
}

func groupLimit(limited bool, groups []string) GroupLimit {
	if !limited {
		return GroupLimit{}
	}
	return GroupLimit{Limited: &limited, Groups: groups}
}

// read returns the limit that a request names. keeps says that it names none.
func (x GroupLimit) read() (limited bool, groups []string, keeps bool) {
	if x.Limited == nil {
		return len(x.Groups) > 0, x.Groups, len(x.Groups) == 0
	}
	return *x.Limited, x.Groups, false
}

func (r AppRights) of(a records.Application) records.Application {
	a.Role, a.Permissions, a.KeepsPermissions = r.Role, r.Permissions, r.Permissions == nil
	a.Limited, a.Groups, a.KeepsLimit = r.read()
	return a
}

func app(a records.Application) App {
	x := App{Key: a.Key, Name: a.Name, Disabled: a.Disabled, Created: utc(a.Created),
		AppRights: AppRights{Role: a.Role, Permissions: a.Permissions, GroupLimit: groupLimit(a.Limited, a.Groups)}}
	if a.Maker.Kind != auth.System {
		x.Maker = a.Maker.Kind.String() + ":" + a.Maker.ID
	}
	x.MakerName, x.Lapse, x.Problem = a.OwnerName, string(a.Lapse), a.Lapse.OfKey()
	x.Narrowed = a.Narrowed
	if !a.Until.IsZero() {
		x.MakerUntil = new(utc(a.Until))
	}
	return x
}

// AppWithToken is an API key together with its new token.
type AppWithToken struct {
	App
	Token string `json:"token" doc:"Shown this once; the server keeps a hash only."`

	Expires *time.Time `json:"expires,omitempty" doc:"When the token expires; absent: never."`
}

type InApp struct {
	InOrg
	Key string `path:"key" minLength:"1" maxLength:"64" doc:"The API key."`
}

func (in InApp) id() string { return in.Key }

// NewApp is what an API key is created from.
type NewApp struct {
	Name        string   `json:"name,omitempty" maxLength:"200" doc:"What the key is for."`
	Role        string   `json:"role,omitempty" maxLength:"36" doc:"The role that limits what it may do. Default: its service account's role, or else PD_STANDARD_APP. You cannot grant rights that you lack."`
	Permissions []string `json:"permissions,omitempty" maxItems:"64" doc:"A subset of the role's permissions; absent: all of them."`
	Limited     bool     `json:"limited,omitempty" doc:"Limit its rights to the devices in groups."`
	Groups      []string `json:"groups,omitempty" maxItems:"10" doc:"Resource groups."`

	Service string     `json:"service,omitempty" maxLength:"36" doc:"The service account that owns it, instead of the caller."`
	Expires *time.Time `json:"expires,omitempty" doc:"When its token expires; absent: never."`
}

func (x NewApp) of(org auth.OrgID) records.Application {
	a := records.Application{Org: org, Name: x.Name, Role: x.Role, Permissions: x.Permissions, Limited: x.Limited, Groups: x.Groups}
	if x.Service != "" {
		a.Maker = auth.Principal{Org: org, Kind: auth.Service, ID: x.Service}
	}
	if x.Expires != nil {
		a.Expires = *x.Expires
	}
	return a
}

func (s *server) createApp(ctx context.Context, actor iam.Actor, in *inOrgBody[NewApp]) (*created[AppWithToken], error) {
	a, token, err := s.registry.Applications.CreateApplication(ctx, actor, in.Body.of(in.org()))
	if err != nil {
		return nil, err
	}
	made := AppWithToken{App: app(a), Token: token.Reveal()}
	if !a.Expires.IsZero() {
		made.Expires = new(utc(a.Expires))
	}
	return &created[AppWithToken]{
		Location: base + "/orgs/" + in.Org + "/apps/" + url.PathEscape(a.Key),
		Body:     made,
	}, nil
}

func (s *server) getApp(ctx context.Context, actor iam.Actor, in *InApp) (*body[App], error) {
	a, err := s.registry.Applications.Application(ctx, actor, in.org(), in.Key)
	return reply(a, err, app)
}

// AppChange is what to change of an API key; what is left out stays.
type AppChange struct {
	Disabled *bool      `json:"disabled,omitempty" doc:"Disabled: connections are closed at once and new ones refused, also those of API keys that were made with it."`
	Rights   *AppRights `json:"rights,omitempty" doc:"Its new rights. It keeps the limits that this leaves out. Its present rights, or more than its owner has, take it over."`
}

func (s *server) updateApp(ctx context.Context, actor iam.Actor, in *struct {
	InApp
	Body AppChange
}) (*body[App], error) {
	err := s.registry.Atomically(ctx, actor, in.org(), func(ctx context.Context) error {
		if in.Body.Rights != nil {
			if err := s.registry.Applications.SetApplicationRights(ctx, actor, in.Body.Rights.of(records.Application{Org: in.org(), Key: in.Key})); err != nil {
				return err
			}
		}
		if in.Body.Disabled != nil {
			if err := s.registry.Applications.SetApplicationDisabled(ctx, actor, in.org(), in.Key, *in.Body.Disabled); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.getApp(ctx, actor, &in.InApp)
}

func (s *server) rotateAppToken(ctx context.Context, actor iam.Actor, in *struct {
	InApp
	Body *Rotation
}) (*body[Token], error) {
	token, err := s.registry.Credentials.Rotate(ctx, actor, in.who(), in.Body.of())
	return reply(token, err, tokenOf)
}

func (s *server) serviceRoutes(r router) {
	get(r, "/orgs/{org}/services", "list-services", "List service accounts", byOrg(s.registry.Members.Services, listOf(service)))
	single(r, "/orgs/{org}/services/{service}", "get-service", "Show a service account", s.getService)
	replace(r, "/orgs/{org}/services/{service}", "put-service", "Make a service account, or change what its API keys may do", s.putService)
	update(r, "/orgs/{org}/services/{service}", "update-service", "Disable or enable a service account with all its API keys", s.updateService)
	remove(r, "/orgs/{org}/services/{service}", "delete-service", "Delete a service account that has no API keys",
		doByID[InService](s.registry.Members.DeleteService))
}

// Service is a service account.
type Service struct {
	ID string `json:"id"`
	ServiceGives
	Disabled bool      `json:"disabled"`
	Created  time.Time `json:"created"`
}

// ServiceGives is what a service account is for, and what its API keys may do.
type ServiceGives struct {
	Description *string `json:"description,omitempty" maxLength:"200" doc:"Absent in a change: it stays."`
	Role        string  `json:"role" minLength:"1" maxLength:"36" doc:"The most that its API keys may do. You cannot grant rights that you lack."`
	GroupLimit
}

func service(x records.Service) Service {
	gives := ServiceGives{Role: x.Role, GroupLimit: groupLimit(x.Limited, x.Groups)}
	if x.Description != "" {
		gives.Description = &x.Description
	}
	return Service{ID: x.ID, ServiceGives: gives, Disabled: x.Disabled, Created: utc(x.Created)}
}

type InService struct {
	InOrg
	Service string `path:"service" minLength:"1" maxLength:"36" doc:"The service account."`
}

func (in InService) id() string { return in.Service }

func (s *server) getService(ctx context.Context, actor iam.Actor, in *InService) (*body[Service], error) {
	x, err := s.registry.Members.Service(ctx, actor, in.org(), in.Service)
	return reply(x, err, service)
}

func (s *server) putService(ctx context.Context, actor iam.Actor, in *struct {
	InService
	Body ServiceGives
}) (*body[Service], error) {
	x := records.Service{Org: in.org(), ID: in.Service, Role: in.Body.Role}
	x.Description, x.KeepsDescription = valueOr(in.Body.Description, ""), in.Body.Description == nil
	x.Limited, x.Groups, x.KeepsLimit = in.Body.read()
	x, err := s.registry.Members.PutService(ctx, actor, x)
	return reply(x, err, service)
}

func (s *server) updateService(ctx context.Context, actor iam.Actor, in *struct {
	InService
	Body disable
}) (*body[Service], error) {
	if err := s.registry.Members.SetServiceDisabled(ctx, actor, in.org(), in.Service, in.Body.Disabled); err != nil {
		return nil, err
	}
	return s.getService(ctx, actor, &in.InService)
}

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
