package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
)

func (s *server) administratorRoutes(r router) {
	get(r, "/server/admins", "list-administrators", "List the server's administrators",
		byCaller(s.registry.People.Administrators, listOf(administratorOf)))
	create(r, "/server/admins", "add-administrator", "Make somebody an administrator of the server", s.addAdministrator)
	remove(r, "/server/admins/{person}", "remove-administrator", "Take an administrator's rights; the account stays", s.removeAdministrator)
}

// Administrator is a person who administers the server.
type Administrator struct {
	ID           string `json:"id"`
	Name         string `json:"name"`
	Email        string `json:"email,omitempty"`
	SecondFactor bool   `json:"second_factor" doc:"They have an authenticator or a passkey."`
	Disabled     bool   `json:"disabled,omitempty"`
	Code         string `json:"code,omitempty" doc:"Signs a new account in to the command line, once and within 24 hours. It is shown once."`
	ConsoleCode  string `json:"console_code,omitempty" doc:"The same for the console, at /sign-in/CODE."`
}

// NewAdministrator names somebody who is to administer the server.
type NewAdministrator struct {
	Person string `json:"person" minLength:"1" maxLength:"254" doc:"An account's id or confirmed e-mail address, or the address for a new account."`
	Name   string `json:"name,omitempty" maxLength:"100" doc:"Of a new account. Default: the first part of its address."`
}

func administratorOf(x people.Administrator) Administrator {
	return Administrator{ID: x.ID, Name: x.Name, Email: x.Email, SecondFactor: x.SecondFactor, Disabled: x.Disabled,
		Code: x.CLICode.Reveal(), ConsoleCode: x.ConsoleCode.Reveal()}
}

func (s *server) addAdministrator(ctx context.Context, actor iam.Actor, in *struct{ Body NewAdministrator }) (*body[Administrator], error) {
	x, err := s.registry.People.AddAdministrator(ctx, actor, in.Body.Person, in.Body.Name)
	return reply(x, err, administratorOf)
}

func (s *server) removeAdministrator(ctx context.Context, actor iam.Actor, in *InPerson) error {
	return s.registry.People.RemoveAdministrator(ctx, actor, in.Person)
}
