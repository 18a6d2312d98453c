package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/people"
)

func (s *server) letterRoutes(r router) {
	act(r, "/me/email", "confirm-email", "Confirm the caller's e-mail address with the code that was sent there", s.confirmEmail)
	get(r, "/letters", "list-letters", "List e-mails and their delivery status, newest first", s.listLetters)
	openEnd(r, "/sign-in/forgotten", "forgot-password", "Send a password reset link; the response does not reveal whether the account exists", s.forgotPassword)
	openEnd(r, "/sign-in/reset", "reset-password", "Use a reset link, and end all sessions", s.resetPassword)
	openEnd(r, "/sign-in/disown", "disown", "Report activity as someone else's; this ends all sessions and sends a reset link", s.disown)
}

func (s *server) confirmEmail(ctx context.Context, actor iam.Actor, in *struct{ Body Code }) (*body[Me], error) {
	if _, err := s.registry.People.ConfirmAddress(ctx, actor, secret.New(in.Body.Code)); err != nil {
		return nil, err
	}
	return s.me(ctx, actor, nil)
}

// Forgotten says who forgot a password.
type Forgotten struct {
	Email string `json:"email" minLength:"3" maxLength:"254"`
}

func (s *server) forgotPassword(ctx context.Context, actor iam.Actor, in *struct{ Body Forgotten }) error {
	return s.registry.People.ForgotPassword(ctx, in.Body.Email, actor.Address)
}

// Reset is a new password for somebody who forgot theirs.
type Reset struct {
	Link     string `json:"link" minLength:"1" maxLength:"512" doc:"The one-time code at the end of the link."`
	Password string `json:"password,omitempty" maxLength:"512" doc:"At least 10 characters, and not a common password. Absent if the link sets none."`
	Email    string `json:"email,omitempty" maxLength:"254" doc:"The address to sign in with, if the account has none."`
	Code     string `json:"code,omitempty" maxLength:"32" doc:"A second-factor or recovery code. If one is needed, the error has the type urn:keepmq:second-factor."`
}

func (s *server) resetPassword(ctx context.Context, actor iam.Actor, in *struct{ Body Reset }) error {
	x := people.Reset{Link: secret.New(in.Body.Link), Password: secret.New(in.Body.Password), Code: secret.New(in.Body.Code), Email: in.Body.Email}
	return s.registry.People.ResetPassword(ctx, x, actor.Address, requestOf(ctx).raw.UserAgent())
}

// Disown is the code of a link in a notice.
type Disown struct {
	Link string `json:"link" minLength:"1" maxLength:"512" doc:"The one-time code at the end of the link in the notice."`
}

func (s *server) disown(ctx context.Context, actor iam.Actor, in *struct{ Body Disown }) error {
	return s.registry.People.Disown(ctx, secret.New(in.Body.Link), actor.Address)
}

// Letter is an e-mail to a person: not what it says.
type Letter struct {
	ID       string     `json:"id"`
	Kind     string     `json:"kind" doc:"What it is about: invitation, address, sign-in, password or notice."`
	Org      string     `json:"org,omitempty" doc:"The organisation it belongs to, if any."`
	To       string     `json:"to" doc:"The address, partly masked."`
	State    string     `json:"state" enum:"waiting,delivered,failed"`
	Attempts int64      `json:"attempts"`
	Next     *time.Time `json:"next,omitempty" doc:"When it is tried next, while it is waiting."`
	Error    string     `json:"error,omitempty" doc:"Of the latest attempt."`
	Created  time.Time  `json:"created"`
	Ended    *time.Time `json:"ended,omitempty"`
}

func letterOf(l mailqueue.Sent) Letter {
	x := Letter{ID: l.ID, Kind: l.Kind, Org: l.Org, To: l.To, State: l.State, Attempts: l.Attempts, Error: l.Error, Created: utc(l.Created), Ended: optional(l.Ended)}
	if l.State == mailqueue.Waiting {
		x.Next = optional(l.Next)
	}
	return x
}

func (s *server) listLetters(ctx context.Context, actor iam.Actor, in *struct {
	InPage
	State string `query:"state" enum:"waiting,delivered,failed" doc:"Only e-mails in this state."`
}) (*body[list[Letter]], error) {
	all, err := s.registry.People.Letters(ctx, actor, in.State, in.After, in.Limit)
	if err != nil {
		return nil, err
	}
	return newList(all, next(all, in.Limit, func(l mailqueue.Sent) string { return l.ID }), letterOf), nil
}
