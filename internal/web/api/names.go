package api

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

func (s *server) nameRoutes(r router) {
	single(r, "/server/default-org", "get-default-org", "Show the organisation of user names without a prefix", s.getDefaultOrg)
	replace(r, "/server/default-org", "put-default-org", "Set or unset the organisation of user names without a prefix", s.putDefaultOrg)
	single(r, "/orgs/{org}/rules/client-ids", "get-client-id-rule", "Show which client identifiers %c stands for",
		byOrg(s.registry.Users.AnyClient, clientIDRuleOf))
	replace(r, "/orgs/{org}/rules/client-ids", "put-client-id-rule", "Set which client identifiers %c stands for", s.putClientIDRule)
}

// DefaultOrg is the organisation of MQTT user names without a prefix.
type DefaultOrg struct {
	Org      string   `json:"org" doc:"Its id; empty if there is none."`
	Shadowed []string `json:"shadowed,omitempty" doc:"Up to 100 of its users who still need the prefix, because their names begin with an organisation's id."`
}

// DefaultOrgChoice names the new default organisation.
type DefaultOrgChoice struct {
	Org string `json:"org" maxLength:"6" doc:"The id of a plain or home organisation; empty for none."`
}

func (s *server) getDefaultOrg(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[DefaultOrg], error) {
	org, shadowed, err := s.registry.Hostnames.DefaultOrg(ctx, actor)
	if err != nil {
		return nil, err
	}
	return &body[DefaultOrg]{DefaultOrg{Org: string(org), Shadowed: shadowed}}, nil
}

func (s *server) putDefaultOrg(ctx context.Context, actor iam.Actor, in *struct{ Body DefaultOrgChoice }) (*body[DefaultOrg], error) {
	if err := s.registry.Hostnames.SetDefaultOrg(ctx, actor, auth.OrgID(in.Body.Org)); err != nil {
		return nil, err
	}
	return s.getDefaultOrg(ctx, actor, nil)
}

// ClientIDRule says which client identifiers %c stands for in an organisation's rules.
type ClientIDRule struct {
	Any bool `json:"any" doc:"Any identifier that a client chooses, as in Mosquitto. Otherwise only those assigned to the user."`
}

func clientIDRuleOf(anyClient bool) ClientIDRule { return ClientIDRule{Any: anyClient} }

func (s *server) putClientIDRule(ctx context.Context, actor iam.Actor, in *inOrgBody[ClientIDRule]) (*body[ClientIDRule], error) {
	if err := s.registry.Users.SetAnyClient(ctx, actor, in.org(), in.Body.Any); err != nil {
		return nil, err
	}
	return &body[ClientIDRule]{in.Body}, nil
}

// exampleTopic returns a topic on which a device can publish an event, or "".
func exampleTopic(m *mapping.Mapping, id string) string {
	if m == nil {
		return ""
	}
	templates := m.Templates(mapping.Events, id)
	if len(templates) == 0 {
		return ""
	}
	levels := strings.Split(templates[0], "/")
	for i, level := range levels {
		if strings.ContainsAny(level, "+#{") {
			levels[i] = "status"
		}
	}
	return strings.Join(levels, "/")
}
