package console

import (
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A supportPage is where the server's operator asks for access to an organisation, and where the organisation answers.
type supportPage struct {
	frame
	said
	Requests []members.Support // that wait or are open
	Form     []input
}

func (s *server) showSupport(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := supportPage{said: what}
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	all, err := s.registry.Members.Supports(r.Context(), actor, p.Org.ID)
	if actor.Admin {
		err = optional(err) // somebody without access yet may not list the requests
	}
	if err != nil {
		return err
	}
	for _, x := range all {
		if x.State(time.Now()) != "over" {
			p.Requests = append(p.Requests, x)
		}
	}
	p.Form = []input{
		{Name: "reason", Label: "Reason"},
		{Name: "ttl", Label: "Duration", Type: "duration", Value: "4 hours"},
		{Name: "messages", Label: "Messages", Choices: []choice{{"", "Stay hidden"}, {"yes", "Can be read too"}}},
	}
	return s.render(w, r, p.status(), "support.html", p)
}

func (s *server) changeSupport(r *http.Request, actor iam.Actor, org auth.OrgID) error {
	ctx, id, messages := r.Context(), posted(r, "id"), posted(r, "messages") == "yes"
	switch posted(r, "do") {
	case "end":
		return s.registry.Members.EndSupport(ctx, actor, org, id)
	case "grant":
		_, err := s.registry.Members.GrantSupport(ctx, actor, org, id, messages)
		return err
	}
	life, err := typedDuration("ttl", posted(r, "ttl"))
	if err != nil {
		return err
	}
	_, err = s.registry.Members.AskSupport(ctx, actor, org, posted(r, "reason"), life, messages)
	return err
}
