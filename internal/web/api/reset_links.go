package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
)

func (s *server) resetLinkRoutes(r router) {
	create(r, "/orgs/{org}/members/{person}/reset-link", "create-member-reset-link",
		"Issue a link that resets a member's password or second factor", s.createMemberResetLink)
	create(r, "/people/{person}/reset-link", "create-reset-link",
		"Issue a link that resets the password or second factor of any account", s.createResetLink)
}

// NewResetLink says what a link resets. Set at least one field.
type NewResetLink struct {
	Password     bool `json:"password,omitempty" doc:"The link sets a new password."`
	SecondFactor bool `json:"second_factor,omitempty" doc:"The link removes all authenticators, passkeys and recovery codes."`
}

// ResetLink resets a person's password or second factor, once.
type ResetLink struct {
	ID           string    `json:"id"`
	Person       string    `json:"person" doc:"The person's id."`
	Password     bool      `json:"password"`
	SecondFactor bool      `json:"second_factor"`
	Expires      time.Time `json:"expires"`
	Code         string    `json:"code" doc:"For POST /sign-in/reset, or the console's page /reset/CODE. It is shown only once."`
}

func resetLink(l people.ResetLink) ResetLink {
	return ResetLink{ID: l.ID, Person: l.Person, Password: l.Password, SecondFactor: l.SecondFactor, Expires: utc(l.Expires), Code: l.Code.Reveal()}
}

func (s *server) createMemberResetLink(ctx context.Context, actor iam.Actor, in *struct {
	InMember
	Body NewResetLink
}) (*body[ResetLink], error) {
	l, err := s.registry.People.IssueMemberReset(ctx, actor, in.org(), in.Person, people.ResetScope(in.Body))
	return reply(l, err, resetLink)
}

func (s *server) createResetLink(ctx context.Context, actor iam.Actor, in *struct {
	InPerson
	Body NewResetLink
}) (*body[ResetLink], error) {
	l, err := s.registry.People.IssueReset(ctx, actor, in.Person, people.ResetScope(in.Body))
	return reply(l, err, resetLink)
}
