package api

import (
	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/partitioning"
)

func (s *server) orgRoutes(r router) {
	get(r, "/orgs", "list-orgs", "List organisations", s.listOrgs)
	create(r, "/orgs", "create-org", "Create an organisation", s.createOrg)
	single(r, "/orgs/{org}", "get-org", "Show an organisation", s.getOrg)
	update(r, "/orgs/{org}", "update-org", "Rename, disable or enable an organisation, or change its settings", s.updateOrg)
	remove(r, "/orgs/{org}", "delete-org", "Delete an organisation and shred its data, also in every backup", s.deleteOrg)
	get(r, "/orgs/{org}/partitions", "get-partitions", "Show an organisation's partitions, their load, and the pause of a change", s.getPartitions)
	end(r, "/orgs/{org}/restart", "restart-org", "Make every client of an organisation reconnect", s.restartOrg(false))
	end(r, "/orgs/{org}/reset", "reset-org", "Delete an organisation's sessions and retained messages, and disconnect its clients", s.restartOrg(true))
}

// Org is an organisation as the API shows it.
type Org struct {
	ID       string    `json:"id" doc:"Six lower-case letters or digits."`
	Name     string    `json:"name"`
	Profile  string    `json:"profile" enum:"iot-2,plain,home" doc:"The profile that it was created with. It chose only the first settings."`
	Disabled bool      `json:"disabled"`
	Home     *Home     `json:"home,omitempty" doc:"With hemtjanst."`
	Created  time.Time `json:"created"`

	Watson    bool `json:"watson" doc:"Watson's conventions: all of iot-2/ is reserved, with monitoring messages and alarms there."`
	OwnTopics bool `json:"own_topics" doc:"There are topics beside the standard ones. The first MQTT user, mapping or topic rule turns this on."`
	Hemtjanst bool `json:"hemtjanst" doc:"MQTT users with a role have the topics of Hemtjänst."`

	SecondFactor bool `json:"second_factor" doc:"Its members need a second factor."`

	Partitions  int    `json:"partitions,omitempty" doc:"Among how many its messages are divided; absent for one."`
	PartitionBy string `json:"partition_by,omitempty" doc:"The topic levels that decide the partition."`
}

// Home is what an organisation with Hemtjänst chooses.
type Home struct {
	Anonymous bool `json:"anonymous,omitempty" doc:"Anonymous clients may subscribe but not publish."`
	Prefix    bool `json:"prefix,omitempty" doc:"Every topic begins with the organisation's id and a slash. It never changes."`
	V0        bool `json:"v0,omitempty" doc:"The topics of version 0 too."`
}

func org(o records.Org) Org {
	x := Org{ID: string(o.ID), Name: o.Name, Profile: o.Profile, Disabled: o.Disabled, Created: utc(o.Created), SecondFactor: o.SecondFactor}
	x.Watson, x.OwnTopics, x.Hemtjanst = o.Watson, o.OwnTopics, o.Hemtjanst
	if o.Partitions > 1 {
		x.Partitions, x.PartitionBy = o.Partitions, o.PartitionBy
	}
	if o.Hemtjanst {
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
	Profile string `json:"profile,omitempty" enum:"iot-2,plain,home" default:"iot-2" doc:"Chooses the settings that are absent: iot-2 for watson, plain for own_topics, home for hemtjanst."`
	Home    Home   `json:"home,omitempty" doc:"With hemtjanst only."`

	Watson    *bool `json:"watson,omitempty" nullable:"true" doc:"Watson's conventions: all of iot-2/ is reserved, with monitoring messages and alarms there."`
	OwnTopics *bool `json:"own_topics,omitempty" nullable:"true" doc:"There are topics beside the standard ones. The first MQTT user, mapping or topic rule turns this on."`
	Hemtjanst *bool `json:"hemtjanst,omitempty" nullable:"true" doc:"MQTT users with a role have the topics of Hemtjänst."`

	Partitions  int    `json:"partitions,omitempty" doc:"Among how many its messages are divided, up to 64. 0 means 1."`
	PartitionBy string `json:"partition_by,omitempty" maxLength:"256" doc:"With own topics: the topic levels that decide, as in site/{key}/#."`
}

func (s *server) createOrg(ctx context.Context, actor iam.Actor, in *struct{ Body NewOrg }) (*created[Org], error) {
	topics := orgs.TopicsChange{Watson: in.Body.Watson, OwnTopics: in.Body.OwnTopics, Hemtjanst: in.Body.Hemtjanst}
	settings := topics.ApplyTo(profile.FirstSettings(cmp.Or(in.Body.Profile, records.ProfileIoT2)))
	if err := settings.Check(); err != nil {
		return nil, err
	}
	o, err := s.Partitioning.CreateOrg(ctx, actor, records.Org{ID: auth.OrgID(in.Body.ID), Name: in.Body.Name, Profile: in.Body.Profile, TopicSettings: settings,
		Home: records.HomeOptions(in.Body.Home), Partitions: in.Body.Partitions, PartitionBy: in.Body.PartitionBy})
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

	Home *HomeChange `json:"home,omitempty" doc:"With hemtjanst only."`

	Watson    *bool `json:"watson,omitempty" nullable:"true" doc:"Watson's conventions: all of iot-2/ is reserved, with monitoring messages and alarms there."`
	OwnTopics *bool `json:"own_topics,omitempty" nullable:"true" doc:"There are topics beside the standard ones. The first MQTT user, mapping or topic rule turns this on."`
	Hemtjanst *bool `json:"hemtjanst,omitempty" nullable:"true" doc:"MQTT users with a role have the topics of Hemtjänst."`

	SecondFactor *bool `json:"second_factor,omitempty" doc:"Members must sign in with a second factor to see the organisation."`

	Partitions  *int    `json:"partitions,omitempty" doc:"More partitions, up to 64. Clients are kept out until get-partitions no longer says changing."`
	PartitionBy *string `json:"partition_by,omitempty" maxLength:"256" doc:"With own topics: the topic levels that decide, as in site/{key}/#."`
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
	repartition := in.Body.Partitions != nil || in.Body.PartitionBy != nil
	topics := orgs.TopicsChange{Watson: in.Body.Watson, OwnTopics: in.Body.OwnTopics, Hemtjanst: in.Body.Hemtjanst}
	err = s.registry.Atomically(ctx, actor, in.org(), func(ctx context.Context) error {
		if topics != (orgs.TopicsChange{}) {
			if err := s.registry.Orgs.SetTopics(ctx, actor, o.ID, topics); err != nil {
				return err
			}
		}
		if repartition {
			if err := s.Partitioning.Set(ctx, actor, o.ID, in.Body.Partitions, in.Body.PartitionBy); err != nil {
				return err
			}
		}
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
	if topics != (orgs.TopicsChange{}) {
		s.registry.Devices.FollowTopicSettings(ctx, actor, o.ID)
	}
	if repartition {
		s.Partitioning.Apply(ctx)
	}
	return s.getOrg(ctx, actor, &in.InOrg)
}

// OrgPartitions is how an organisation is divided now.
type OrgPartitions partitioning.State

func (s *server) getPartitions(ctx context.Context, actor iam.Actor, in *InOrg) (*body[OrgPartitions], error) {
	state, err := s.Partitioning.State(ctx, actor, in.org())
	return reply(state, err, func(state partitioning.State) OrgPartitions { return OrgPartitions(state) })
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
		return s.Brokers().Restart(ctx, in.org(), reset)
	}
}
