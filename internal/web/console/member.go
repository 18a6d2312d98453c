package console

import (
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A memberPage shows one member, and what they may do.
type memberPage struct {
	frame
	said
	Member records.Member
	Rights rights
	Until  input
	Me     bool // it is the person who looks
	State  string

	LastReset time.Time // when a reset link last set the password

	UnlimitedTeams []records.Team // that give a limited member all devices nevertheless
}

func (s *server) showMember(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	ctx := r.Context()
	p := memberPage{said: what, Me: actor.Principal.ID == r.PathValue("person")}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if p.Member, err = s.registry.Members.Member(ctx, actor, p.Org.ID, r.PathValue("person")); err != nil {
		return err
	}
	m := p.Member
	p.State = m.State(time.Now())
	if m.Limited && p.May("member:read") {
		if p.UnlimitedTeams, err = s.unlimitedTeams(ctx, actor, p.Org.ID, m.Teams); err != nil {
			return err
		}
	}
	refused := r.PostFormValue("do") == "save" // the form comes back as it was sent
	if refused {
		m.Role, m.Limited, m.Groups = given(r)
	}
	if p.May("member:write") {
		if p.Rights, err = s.rightsFor(ctx, actor, p.frame, m.Role, m.Limited, m.Groups); err != nil {
			return err
		}
		if p.LastReset, err = s.registry.People.LastOrgReset(ctx, actor, p.Org.ID, m.Person); optional(err) != nil {
			return err
		}
	}
	p.Until = input{Name: "until", Label: "Member until the end of", Type: "date", Optional: true, Hint: "Leave this empty if the membership does not end."}
	if m.Provided {
		p.Until.Hint = "Leave empty to let each sign-in renew the membership."
	}
	if refused {
		p.Until.Value = r.PostFormValue("until")
	} else if end := m.End(); !end.IsZero() {
		last := end.Add(-time.Microsecond)
		p.Until.Value, p.Until.At = last.UTC().Format(time.DateOnly), newMoment(last)
	}
	return s.render(w, r, p.status(), "member.html", p)
}

// changeMember makes one change to one member.
func (s *server) changeMember(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) (err error) {
	person, back, done := r.PathValue("person"), "/members/"+r.PathValue("person"), "saved"
	yes, no := true, false
	r = collectWarnings(r)
	set := func(c members.MemberChange) error {
		_, err := s.registry.Members.SetMember(r.Context(), actor, org.ID, person, c)
		return err
	}
	r = collectWarnings(r)
	switch r.PostFormValue("do") {
	case "save":
		err = s.saveMember(r, actor, org.ID, set)
	case "suspend":
		done, err = "suspended", set(members.MemberChange{Disabled: &yes})
	case "resume":
		done, err = "resumed", set(members.MemberChange{Disabled: &no})
	case "remove":
		err = s.registry.Members.RemoveMember(r.Context(), actor, org.ID, person)
		back, done = "/members", "removed"
		if actor.Principal == (auth.Principal{Kind: auth.Person, ID: person}) && err == nil { // who leaves sees it no more
			return redirect(w, r, "/")
		}
	default:
		return s.notFound(w, r)
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showMember, said{})
	}
	return s.warnAndLeadTo(w, r, actor, back, org.ID, done)
}

// saveMember changes what a member may do, and until when.
func (s *server) saveMember(r *http.Request, actor iam.Actor, org auth.OrgID, set func(members.MemberChange) error) error {
	role, limited, groups := given(r)
	c := members.MemberChange{Role: &role, Limited: &limited, Groups: &groups}
	before, err := s.registry.Members.Member(r.Context(), actor, org, r.PathValue("person"))
	if err != nil {
		return err
	}
	text := r.PostFormValue("until")
	if text == "" {
		if !before.End().IsZero() {
			c.Expires = &time.Time{}
		}
		return set(c)
	}
	end, err := endOfDay(r, "the day", text)
	if err != nil {
		return err
	}
	// The end may have been set in another time zone. It stays unless the day was changed.
	if !before.End().After(end.AddDate(0, 0, -1)) || before.End().After(end) {
		c.Expires = new(end.UTC())
	}
	return set(c)
}
