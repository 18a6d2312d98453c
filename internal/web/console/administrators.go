package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/people"
)

const administratorsPath = "/server/admins"

// An administratorsPage lists the server's administrators, and adds and removes them.
type administratorsPage struct {
	frame
	said
	All    []people.Administrator
	Form   []input
	Added  people.Administrator // just now, with a new account
	Server string
}

// Codes returns the codes with which a new account signs in.
func (p administratorsPage) Codes() []shown {
	return []shown{
		{Label: "Console", Value: p.Server + "/sign-in/" + p.Added.ConsoleCode.Reveal()},
		{Label: "Command line", Value: "keepmq login --server " + p.Server + " --code " + p.Added.CLICode.Reveal()},
	}
}

func (s *server) showAdministrators(w http.ResponseWriter, r *http.Request, actor iam.Actor, p administratorsPage) (err error) {
	if p.All, err = s.registry.People.Administrators(r.Context(), actor); err != nil {
		return err
	}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.Server = "https://" + r.Host
	p.Form = []input{
		{Name: "person", Label: "E-mail address", Max: 254, Hint: "You can also enter the id of an existing account."},
		{Name: "name", Label: "Name", Max: 100, Optional: true, Hint: "It is used only if a new account is created."},
	}
	if p.Added.ID == "" {
		p.Form = refill(r, p.Form...)
	}
	return s.render(w, r, p.status(), "administrators.html", p)
}

func (s *server) changeAdministrators(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	var p administratorsPage
	leaving := posted(r, "remove")
	if leaving != "" {
		err = s.registry.People.RemoveAdministrator(r.Context(), actor, leaving)
	} else {
		p.Added, err = s.registry.People.AddAdministrator(r.Context(), actor, posted(r, "person"), posted(r, "name"))
	}
	switch {
	case err != nil:
		if err := p.refused(err); err != nil {
			return err
		}
	case leaving == actor.Principal.ID:
		return redirect(w, r, "/account")
	case p.Added.ConsoleCode.Reveal() == "":
		return redirect(w, r, administratorsPath+"?done=saved")
	}
	return s.showAdministrators(w, r, actor, p)
}
