package console

import (
	"context"
	"net/http"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A teamsPage shows the teams of an organisation.
type teamsPage struct {
	frame
	said
	Teams []records.Team
}

func (s *server) teams(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) (err error) {
	p := teamsPage{frame: f, said: newSaid(r)}
	if p.Teams, err = s.registry.Members.Teams(r.Context(), actor, p.Org.ID); err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "teams.html", p)
}

// A teamPage shows one team and who is of it, or the form for a new one.
type teamPage struct {
	frame
	said
	New     bool
	Team    records.Team
	Members []records.Member
	Others  []choice // who can be taken in
	Name    input
	About   input
	Rights  rights
}

func (s *server) newTeam(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	return s.showTeam(w, r, actor, teamPage{New: true, Team: records.Team{Role: "member"}})
}

// showTeam completes p and shows it. A Team in it is what somebody typed, and wants.
func (s *server) showTeam(w http.ResponseWriter, r *http.Request, actor iam.Actor, p teamPage) (err error) {
	ctx := r.Context()
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if !p.New {
		t, err := s.registry.Members.Team(ctx, actor, p.Org.ID, r.PathValue("team"))
		if err != nil {
			return err
		}
		if p.Team.ID == "" {
			p.Team = t
		}
		if err := s.whoIsOf(ctx, actor, &p); err != nil {
			return err
		}
	} else if !p.May("member:write") {
		return errs.E(errs.Denied, "Your role does not allow you to create teams.")
	}
	p.Name = input{Name: "name", Label: "Name", Value: p.Team.ID, Max: 36, Type: "id", Called: "id", Example: "hall-crew"}
	p.About = input{Name: "description", Label: "What it is for", Value: p.Team.Description, Max: 200, Optional: true}
	if p.May("member:write") {
		if p.Rights, err = s.rightsFor(ctx, actor, p.frame, p.Team.Role, p.Team.Limited, p.Team.Groups); err != nil {
			return err
		}
	}
	return s.render(w, r, p.status(), "team.html", p)
}

// whoIsOf fills in who is of the team of p, and who could be.
func (s *server) whoIsOf(ctx context.Context, actor iam.Actor, p *teamPage) (err error) {
	if p.Members, err = s.registry.Members.TeamMembers(ctx, actor, p.Org.ID, p.Team.ID); err != nil || !p.May("member:write") {
		return err
	}
	all, _, err := s.registry.Members.Members(ctx, actor, p.Org.ID, iam.Page{Limit: 1000})
	for _, m := range all {
		if !slices.ContainsFunc(p.Members, func(x records.Member) bool { return x.Person == m.Person }) {
			words := m.Name
			if m.Email != "" {
				words += " (" + m.Email + ")"
			}
			p.Others = append(p.Others, choice{m.Person, words})
		}
	}
	return err
}

// changeTeam makes a team, or one change to one.
func (s *server) changeTeam(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	ctx := allowingBeyond(r).Context()
	p := teamPage{New: r.PathValue("team") == ""}
	t := records.Team{Org: org.ID, ID: r.PathValue("team"), Description: r.PostFormValue("description")}
	if p.New {
		t.ID = r.PostFormValue("name")
	}
	back, done, person := "/teams/named/"+t.ID, "saved", []string{r.PostFormValue("person")}
	switch r.PostFormValue("do") {
	case "save":
		t.Role, t.Limited, t.Groups = given(r)
		if p.Team = t; p.New {
			err = s.noTeam(ctx, actor, t)
		}
		if err == nil {
			_, err = s.registry.Members.PutTeam(ctx, actor, t)
		}
	case "in":
		err = s.registry.Members.ChangeTeamMembers(ctx, actor, org.ID, t.ID, person, nil)
	case "out":
		err = s.registry.Members.ChangeTeamMembers(ctx, actor, org.ID, t.ID, nil, person)
	case "delete":
		back, done, err = "/teams", "deleted", s.registry.Members.DeleteTeam(ctx, actor, org.ID, t.ID)
	default:
		return s.notFound(w, r)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showTeam, p)
	}
	return leadTo(w, r, back, org.ID, done)
}

// noTeam refuses a new team that is called as one that there is: it would change that.
func (s *server) noTeam(ctx context.Context, actor iam.Actor, t records.Team) error {
	_, err := s.registry.Members.Team(ctx, actor, t.Org, t.ID)
	switch {
	case err == nil:
		return errs.E(errs.Conflict, "there is a team %q already; choose another name, or change that one", t.ID)
	case errs.CodeOf(err) == errs.NotFound:
		return nil
	}
	return err
}
