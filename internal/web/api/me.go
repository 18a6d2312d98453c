package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *server) meRoutes(r router) {
	single(r, "/me", "get-me", "Who the caller is", s.me)
	update(r, "/me", "update-me", "Change the caller's name or e-mail address", s.updateMe)
	get(r, "/me/sessions", "list-sessions", "List where the caller is signed in", s.listSessions)
	remove(r, "/me/sessions/{id}", "delete-session", "End one of the caller's sessions", s.deleteSession)
	create(r, "/me/sign-in-codes", "create-sign-in-code", "Make a one-time sign-in code for the caller", s.createSignInCode)
	open(r, "/sign-in", "sign-in", "Exchange a one-time code for an access token", s.signIn)
	end(r, "/sign-out", "sign-out", "End the caller's access token", s.signOut)
}

// Me is who the caller is.
type Me struct {
	Kind  string `json:"kind" enum:"person,application"`
	ID    string `json:"id"`
	Name  string `json:"name,omitempty"`
	Org   string `json:"org,omitempty" doc:"The only organisation the caller may act in; absent: all of them."`
	Admin bool   `json:"admin" doc:"An administrator of the installation."`
	Email string `json:"email,omitempty" doc:"The address that the person signs in with, or else the one that their sign-in provider has verified."`

	Confirmed bool    `json:"email_confirmed,omitempty" doc:"The person has confirmed the address, and gets account notices there."`
	Pending   *string `json:"email_pending,omitempty" doc:"A new address that awaits confirmation."`
	Problem   string  `json:"email_problem,omitempty" doc:"Why that code could not be sent, if it could not."`

	Verified bool `json:"verified,omitempty" doc:"This session was verified with a second factor."`

	Scope []string `json:"scope,omitempty" doc:"The scope of a signed access token. It never exceeds the holder's rights."`
}

func (s *server) who(ctx context.Context, a iam.Actor) (Me, error) {
	m := Me{Kind: a.Principal.Kind.String(), ID: a.Principal.ID, Org: string(a.Principal.Org), Admin: a.Admin, Verified: a.Verified}
	if a.Scoped {
		m.Scope = a.Scope.Names()
	}
	if a.Principal.Kind != auth.Person {
		return m, nil
	}
	if a.Scoped {
		m.Org = string(a.Within)
	}
	p, err := s.registry.People.Person(ctx, a, a.Principal.ID)
	if err != nil {
		return m, err
	}
	m.Name, m.Email, m.Confirmed = p.Name, p.Email, p.Confirmed
	if p.Email == "" && a.Provider != "" {
		if m.Email, err = s.registry.People.ProvidedEmail(ctx, a); err != nil {
			return m, err
		}
		m.Confirmed = m.Email != ""
	}
	waits, err := s.registry.People.Pending(ctx, a)
	if waits != nil {
		m.Pending, m.Problem = &waits.Email, waits.Problem
	}
	return m, err
}

func (s *server) me(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[Me], error) {
	m, err := s.who(ctx, actor)
	return reply(m, err, same)
}

// SignIn exchanges a one-time code.
type SignIn struct {
	Code string `json:"code" minLength:"1" maxLength:"512" doc:"The one-time code."`
}

// SignedIn is a new access token.
type SignedIn struct {
	Token string `json:"token" doc:"For Authorization: Bearer. Shown this once."`
	Me    Me     `json:"me"`
}

func (s *server) signIn(ctx context.Context, actor iam.Actor, in *struct{ Body SignIn }) (*body[SignedIn], error) {
	token, who, err := s.registry.People.SignIn(ctx, secret.New(in.Body.Code), actor.Address, requestOf(ctx).raw.UserAgent())
	if err != nil {
		return nil, err
	}
	m, err := s.who(ctx, who)
	if err != nil {
		return nil, err
	}
	return &body[SignedIn]{Body: SignedIn{Token: token.Reveal(), Me: m}}, nil
}

func (s *server) signOut(ctx context.Context, _ iam.Actor, _ *struct{}) error {
	token, ok := bearer(requestOf(ctx).raw)
	if !ok {
		return errs.E(errs.Invalid, "only an access token can be ended; delete an API key instead")
	}
	return s.registry.People.SignOut(ctx, token)
}

// NewSignInCode says what a code is for.
type NewSignInCode struct {
	Purpose string `json:"purpose" enum:"console,cli" doc:"console: for a link to /sign-in/{code}; cli: for keepmq login."`
}

// SignInCode is a one-time code.
type SignInCode struct {
	Code    string    `json:"code" doc:"Works once, and is shown only once."`
	Expires time.Time `json:"expires"`
}

func (s *server) createSignInCode(ctx context.Context, actor iam.Actor, in *struct{ Body NewSignInCode }) (*body[SignInCode], error) {
	expires := time.Now().Add(people.CodeLife)
	var code secret.String
	var err error
	if in.Body.Purpose == people.ForCLI {
		code, err = s.registry.People.NewAccessCode(ctx, actor)
	} else {
		code, err = s.registry.People.NewSignInCode(ctx, actor)
	}
	if err != nil {
		return nil, err
	}
	return &body[SignInCode]{Body: SignInCode{Code: code.Reveal(), Expires: utc(expires)}}, nil
}

// Session is where a person is signed in.
type Session struct {
	ID        string    `json:"id"`
	Purpose   string    `json:"purpose" enum:"console,cli,app"`
	App       string    `json:"app,omitempty" doc:"The application that acts on the person's behalf."`
	Scope     []string  `json:"scope,omitempty" doc:"What it may do."`
	Created   time.Time `json:"created"`
	Expires   time.Time `json:"expires"`
	Address   string    `json:"address" doc:"Where it was signed in from."`
	UserAgent string    `json:"user_agent,omitempty"`
	Current   bool      `json:"current" doc:"The one that this request is made with."`
	Verified  bool      `json:"verified" doc:"Verified with a second factor."`
	Used      time.Time `json:"used" doc:"When it was last used, within a minute."`
	UsedFrom  string    `json:"used_from,omitempty" doc:"And from where."`
}

func (s *server) listSessions(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[list[Session]], error) {
	all, err := s.registry.People.Sessions(ctx, actor)
	return replyPage(all, "", err, func(x people.Session) Session {
		return Session{ID: x.ID, Purpose: x.Purpose, App: x.App, Scope: x.Scope.Names(), Created: utc(x.Created), Expires: utc(x.Expires),
			Address: x.Address, UserAgent: x.UserAgent, Current: x.ID == actor.Session,
			Verified: x.Verified, Used: utc(x.Used), UsedFrom: x.UsedFrom}
	})
}

func (s *server) deleteSession(ctx context.Context, actor iam.Actor, in *struct {
	ID string `path:"id" minLength:"1" maxLength:"64" doc:"The id of the session."`
}) error {
	return s.registry.People.RevokeSession(ctx, actor, in.ID)
}
