package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
)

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

func (s *server) listSupport(ctx context.Context, actor iam.Actor, in *InOrg) (*body[list[Support]], error) {
	all, err := s.registry.Members.Supports(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	return newList(all, "", support), nil
}

// NewSupport is what is asked for.
type NewSupport struct {
	Reason     string `json:"reason" minLength:"1" maxLength:"200" doc:"Shown to the organisation and written to its audit log."`
	TTLSeconds int64  `json:"ttl_seconds,omitempty" minimum:"900" maximum:"259200" default:"14400" doc:"How long, from now on."`
	Messages   bool   `json:"messages,omitempty" doc:"Also request access to device messages."`
}

func (s *server) askSupport(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body NewSupport
}) (*body[Support], error) {
	x, err := s.registry.Members.AskSupport(ctx, actor, in.org(), in.Body.Reason, time.Duration(in.Body.TTLSeconds)*time.Second, in.Body.Messages)
	if err != nil {
		return nil, err
	}
	return &body[Support]{Body: support(x)}, nil
}

type InSupport struct {
	InOrg
	ID string `path:"id" minLength:"1" maxLength:"64" doc:"The support access."`
}

// GrantSupport is how far the operator may look in.
type GrantSupport struct {
	Messages bool `json:"messages,omitempty" doc:"Also grant access to device messages, if that was requested."`
}

func (s *server) grantSupport(ctx context.Context, actor iam.Actor, in *struct {
	InSupport
	Body GrantSupport
}) (*body[Support], error) {
	x, err := s.registry.Members.GrantSupport(ctx, actor, in.org(), in.ID, in.Body.Messages)
	if err != nil {
		return nil, err
	}
	return &body[Support]{Body: support(x)}, nil
}

func (s *server) endSupport(ctx context.Context, actor iam.Actor, in *InSupport) error {
	return s.registry.Members.EndSupport(ctx, actor, in.org(), in.ID)
}
