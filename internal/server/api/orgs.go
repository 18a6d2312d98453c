package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

func (s *server) orgRoutes(r router) {
	get(r, "/orgs", "list-orgs", "List organisations", s.listOrgs)
	create(r, "/orgs", "create-org", "Create an organisation", s.createOrg)
	single(r, "/orgs/{org}", "get-org", "Show an organisation", s.getOrg)
	update(r, "/orgs/{org}", "update-org", "Rename, disable or enable an organisation, or change a home's settings", s.updateOrg)
	remove(r, "/orgs/{org}", "delete-org", "Delete an organisation and shred its data", s.deleteOrg)
	end(r, "/orgs/{org}/restart", "restart-org", "Make every client of an organisation reconnect", s.restartOrg(false))
	end(r, "/orgs/{org}/reset", "reset-org", "Delete an organisation's sessions and retained messages, and disconnect its clients", s.restartOrg(true))
}

// Org is an organisation as the API shows it.
type Org struct {
	ID       string    `json:"id" doc:"Six lower-case letters or digits."`
	Name     string    `json:"name"`
	Profile  string    `json:"profile" enum:"iot-2,plain,home" doc:"The topics of the organisation: iot-2 for devices and applications, plain for MQTT users with rules, home for MQTT users with a role and the topics of Hemtjänst."`
	Disabled bool      `json:"disabled"`
	Home     *Home     `json:"home,omitempty" doc:"Of an organisation with the profile home."`
	Created  time.Time `json:"created"`

	SecondFactor bool `json:"second_factor" doc:"Its members need a second factor."`
}

// Home is what an organisation with the profile home chooses.
type Home struct {
	Anonymous bool `json:"anonymous,omitempty" doc:"Anonymous clients may subscribe but not publish."`
	Prefix    bool `json:"prefix,omitempty" doc:"Every topic begins with the organisation's id and a slash. It never changes."`
	V0        bool `json:"v0,omitempty" doc:"The topics of version 0 too."`
}

func org(o records.Org) Org {
	x := Org{ID: string(o.ID), Name: o.Name, Profile: o.Profile, Disabled: o.Disabled, Created: utc(o.Created), SecondFactor: o.SecondFactor}
	if o.Profile == records.ProfileHome {
		h := Home(o.Home)
		x.Home = &h
	}
	return x
}

func (s *server) listOrgs(ctx context.Context, actor iam.Actor, in *struct{ InPage }) (*body[list[Org]], error) {
	orgs, next, err := s.registry.Orgs.Orgs(ctx, actor, in.page())
	return replyPage(orgs, next, err, org)
}

// NewOrg is what an organisation is created from.
type NewOrg struct {
	ID      string `json:"id,omitempty" pattern:"^[a-z0-9]{6}$" patternDescription:"6 lower-case letters or digits" doc:"Made by the server if absent."`
	Name    string `json:"name,omitempty" maxLength:"200" doc:"The display name; default: the id."`
	Profile string `json:"profile,omitempty" enum:"iot-2,plain,home" default:"iot-2"`
	Home    Home   `json:"home,omitempty" doc:"For the profile home only."`
}

func (s *server) createOrg(ctx context.Context, actor iam.Actor, in *struct{ Body NewOrg }) (*created[Org], error) {
	o, err := s.registry.Orgs.CreateOrg(ctx, actor, records.Org{ID: auth.OrgID(in.Body.ID), Name: in.Body.Name, Profile: in.Body.Profile,
		Home: records.HomeOptions(in.Body.Home)})
	if err != nil {
		return nil, err
	}
	return &created[Org]{Location: base + "/orgs/" + string(o.ID), Body: org(o)}, nil
}

func (s *server) getOrg(ctx context.Context, actor iam.Actor, in *InOrg) (*body[Org], error) {
	o, err := s.registry.Orgs.Org(ctx, actor, in.org())
	return reply(o, err, org)
}

// OrgChange is a change of an organisation; what is absent stays as it is.
type OrgChange struct {
	Name     *string `json:"name,omitempty" minLength:"1" maxLength:"200"`
	Disabled *bool   `json:"disabled,omitempty" doc:"Disabled: every connection of the organisation is closed at once."`

	Home *HomeChange `json:"home,omitempty" doc:"For the profile home only."`

	SecondFactor *bool `json:"second_factor,omitempty" doc:"Members must sign in with a second factor to see the organisation."`
}

// HomeChange is a change of what a home chooses; what is absent stays as it is.
type HomeChange struct {
	Anonymous *bool `json:"anonymous,omitempty" doc:"Anonymous clients may subscribe but not publish."`
	V0        *bool `json:"v0,omitempty" doc:"The topics of version 0 too."`
}

func (s *server) updateOrg(ctx context.Context, actor iam.Actor, in *inOrgBody[OrgChange]) (*body[Org], error) {
	o, err := s.registry.Orgs.Org(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	err = s.registry.Atomically(ctx, actor, in.org(), func(ctx context.Context) error {
		if in.Body.Name != nil {
			o.Name = *in.Body.Name
			if _, err := s.registry.Orgs.UpdateOrg(ctx, actor, o); err != nil {
				return err
			}
		}
		if in.Body.Home != nil {
			if _, err := s.registry.Orgs.SetHome(ctx, actor, o.ID, orgs.HomeChange(*in.Body.Home)); err != nil {
				return err
			}
		}
		if in.Body.SecondFactor != nil {
			if err := s.registry.People.SetSecondFactor(ctx, actor, o.ID, *in.Body.SecondFactor); err != nil {
				return err
			}
		}
		if in.Body.Disabled != nil {
			if err := s.registry.Orgs.SetOrgDisabled(ctx, actor, o.ID, *in.Body.Disabled); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if in.Body.Disabled != nil {
		s.Edge.WakeFleets() // they rest while an organisation is disabled, as it is during an import
	}
	return s.getOrg(ctx, actor, &in.InOrg)
}

func (s *server) deleteOrg(ctx context.Context, actor iam.Actor, in *InOrg) error {
	return s.registry.Orgs.DeleteOrg(ctx, actor, in.org())
}

// restartOrg ends all connections and, with reset, deletes what is kept for them. It is
// on the record before.
func (s *server) restartOrg(reset bool) func(context.Context, iam.Actor, *InOrg) error {
	return func(ctx context.Context, actor iam.Actor, in *InOrg) error {
		if err := s.registry.Orgs.RestartOrg(ctx, actor, in.org(), reset); err != nil {
			return err
		}
		return s.restart(ctx, in.org(), reset)
	}
}
