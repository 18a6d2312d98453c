package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
)

func (s *server) supportRoutes(r router) {
	get(r, "/orgs/{org}/support", "list-support", "List requested and granted support access",
		byOrg(s.registry.Members.Supports, listOf(support)))
	create(r, "/orgs/{org}/support", "ask-support", "Request support access to an organisation", s.askSupport)
	act(r, "/orgs/{org}/support/{id}/grant", "grant-support", "Grant support access for the requested time", s.grantSupport)
	remove(r, "/orgs/{org}/support/{id}", "end-support", "End or refuse support access",
		doByID[InSupport](s.registry.Members.EndSupport))
}

// Support is that the installation's operator looks into an organisation.
type Support struct {
	ID       string     `json:"id"`
	Person   string     `json:"person" doc:"The operator who gets access."`
	Name     string     `json:"name"`
	Reason   string     `json:"reason"`
	Messages bool       `json:"messages" doc:"Includes access to device messages."`
	State    string     `json:"state" enum:"asked,open,over"`
	Asked    time.Time  `json:"asked"`
	Granted  *time.Time `json:"granted,omitempty"`
	Grantor  string     `json:"grantor,omitempty" doc:"Who granted it, as kind:org:id."`
	Ended    *time.Time `json:"ended,omitempty" doc:"When it was ended early."`
	Expires  time.Time  `json:"expires"`
}

func support(s members.Support) Support {
	x := Support{ID: s.ID, Person: s.Person, Name: s.Name, Reason: s.Reason, Messages: s.Messages, State: s.State(time.Now()),
		Asked: utc(s.Asked), Grantor: s.Grantor, Expires: utc(s.Expires)}
	for _, t := range []struct {
		at time.Time
		to **time.Time
	}{{s.Granted, &x.Granted}, {s.Ended, &x.Ended}} {
		if !t.at.IsZero() {
			at := utc(t.at)
			*t.to = &at
		}
	}
	return x
}

// NewSupport is what is asked for.
type NewSupport struct {
	Reason     string `json:"reason" minLength:"1" maxLength:"200" doc:"Shown to the organisation and written to its audit log."`
	TTLSeconds int64  `json:"ttl_seconds,omitempty" minimum:"900" maximum:"259200" default:"14400" doc:"How long, from now on."`
	Messages   bool   `json:"messages,omitempty" doc:"Also request access to device messages."`
}

func (s *server) askSupport(ctx context.Context, actor iam.Actor, in *inOrgBody[NewSupport]) (*body[Support], error) {
	x, err := s.registry.Members.AskSupport(ctx, actor, in.org(), in.Body.Reason, time.Duration(in.Body.TTLSeconds)*time.Second, in.Body.Messages)
	return reply(x, err, support)
}

type InSupport struct {
	InOrg
	ID string `path:"id" minLength:"1" maxLength:"64" doc:"The support access."`
}

func (in InSupport) id() string { return in.ID }

// GrantSupport is how far the operator may look in.
type GrantSupport struct {
	Messages bool `json:"messages,omitempty" doc:"Also grant access to device messages, if that was requested."`
}

func (s *server) grantSupport(ctx context.Context, actor iam.Actor, in *struct {
	InSupport
	Body GrantSupport
}) (*body[Support], error) {
	x, err := s.registry.Members.GrantSupport(ctx, actor, in.org(), in.ID, in.Body.Messages)
	return reply(x, err, support)
}
