package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RemovedMember is a former member who may not come back through single sign-on.
type RemovedMember struct {
	Person  string    `json:"person" doc:"The person's id."`
	Name    string    `json:"name"`
	Removed time.Time `json:"removed"`
}

func removedMember(x members.Removed) RemovedMember {
	return RemovedMember{Person: x.Person, Name: x.Name, Removed: utc(x.At)}
}

// InRemovedMember names a former member.
type InRemovedMember struct {
	InOrg
	Person string `path:"person" minLength:"1" maxLength:"254" doc:"The person's id, or their e-mail address."`
}

func (in InRemovedMember) id() string { return in.Person }

// NewOwner names the person who is to own an organisation.
type NewOwner struct {
	Person string `json:"person" minLength:"1" maxLength:"254" doc:"The id or the e-mail address of a member, or of any other account."`
}

func (s *server) appointOwner(ctx context.Context, actor iam.Actor, in *inOrgBody[NewOwner]) (*body[Member], error) {
	announce := func(tx *store.Tx, owner records.Member) error {
		summary := "The organisation had no owner, so the server's administrator has made " + owner.Name + " its owner."
		return s.Alerts.RaiseIn(ctx, tx, alert.Alert{Org: owner.Org, Rule: "owner.appointed", Subject: "person:" + owner.Person, Summary: summary})
	}
	m, err := s.registry.People.AppointOwner(ctx, actor, in.org(), in.Body.Person, announce)
	return reply(m, err, member)
}
