package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
)

func (s *server) networkRoutes(r router) {
	single(r, "/orgs/{org}/network", "get-network", "Show where clients may connect from",
		byOrg(s.registry.Networks.Network, networkOf))
	replace(r, "/orgs/{org}/network", "put-network", "Replace the network rules, and disconnect clients that break them", s.putNetwork)
	act(r, "/orgs/{org}/network/preview", "preview-network", "Preview which clients new network rules would disconnect", s.previewNetwork)
	single(r, "/orgs/{org}/policies", "get-policies", "What devices must present to connect",
		byOrg(s.registry.Networks.Policies, policiesOf))
	update(r, "/orgs/{org}/policies", "update-policies", "Change the connection policies, and disconnect devices that break them", s.updatePolicies)
	act(r, "/orgs/{org}/policies/preview", "preview-policies", "Count the devices that changed policies would disconnect", s.previewPolicies)
	act(r, "/orgs/{org}/compliance", "preview-compliance", "Show how devices comply with current or proposed policies", s.compliance)
	get(r, "/orgs/{org}/compliance/devices", "list-non-compliant", "List the devices that do not comply with their policy",
		byPage(s.registry.Networks.NonCompliant, deviceNameOf))
}

// Network says from where clients may connect to an organisation's messaging. The
// console and the API are not concerned.
type Network struct {
	Mode      string   `json:"mode" enum:"off,allow,deny" doc:"allow: only the listed networks. deny: all except the listed networks. off: no restriction."`
	Ranges    []string `json:"ranges,omitempty" maxItems:"1000" doc:"IP addresses, or ranges of them (CIDR)."`
	Countries []string `json:"countries,omitempty" maxItems:"300" doc:"ISO 3166-1 alpha-2 codes. They need the server to have a database of countries."`
}

func networkOf(n networks.Network) Network { return Network(n) }

func (s *server) putNetwork(ctx context.Context, actor iam.Actor, in *inOrgBody[Network]) (*body[Network], error) {
	n, err := s.registry.Networks.SetNetwork(ctx, actor, in.org(), networks.Network(in.Body))
	return reply(n, err, networkOf)
}

// NetworkCut is whom network rules would disconnect.
type NetworkCut struct {
	Connected int64 `json:"connected" doc:"Clients that are connected now, without bridges."`
	Refused   int64 `json:"refused" doc:"Those of them that the rules would refuse."`
}

func (s *server) previewNetwork(ctx context.Context, actor iam.Actor, in *inOrgBody[Network]) (*body[NetworkCut], error) {
	c, err := s.Broker.PreviewNetwork(ctx, actor, in.org(), networks.Network(in.Body))
	if err != nil {
		return nil, err
	}
	return &body[NetworkCut]{Body: NetworkCut(c)}, nil
}

// Policies are the connection security policies of an organisation: either, token,
// certificate or both.
type Policies struct {
	Default string            `json:"default,omitempty" maxLength:"20" doc:"The default for all device types: either, token, certificate or both. Omit it to keep the current value."`
	Types   map[string]string `json:"types,omitempty" doc:"By device type. An empty value resets a type to the organisation's default."`
}

func policiesOf(p networks.Policies) Policies { return Policies(p) }

func (s *server) updatePolicies(ctx context.Context, actor iam.Actor, in *inOrgBody[Policies]) (*body[Policies], error) {
	p, err := s.registry.Networks.SetPolicies(ctx, actor, in.org(), networks.Policies(in.Body))
	return reply(p, err, policiesOf)
}

// Compliance says how many devices of a type have what its policy asks for.
type Compliance struct {
	Type    string `json:"type"`
	Policy  string `json:"policy" enum:"either,token,certificate,both"`
	Devices int64  `json:"devices"`
	Without int64  `json:"without" doc:"Those that could not connect, because they lack the valid certificate that the policy requires."`
}

func (s *server) compliance(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body Policies `doc:"What would be changed; empty: nothing, as it is now."`
}) (*body[list[Compliance]], error) {
	all, err := s.registry.Networks.Compliance(ctx, actor, in.org(), networks.Policies(in.Body))
	return replyPage(all, "", err, func(c networks.Compliance) Compliance { return Compliance(c) })
}
