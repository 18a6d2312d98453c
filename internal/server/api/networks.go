package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// Network says from where clients may connect to an organisation's messaging. The
// console and the API are not concerned.
type Network struct {
	Mode      string   `json:"mode" enum:"off,allow,deny" doc:"allow: only the listed networks. deny: all except the listed networks. off: no restriction."`
	Ranges    []string `json:"ranges,omitempty" maxItems:"1000" doc:"IP addresses, or ranges of them (CIDR)."`
	Countries []string `json:"countries,omitempty" maxItems:"300" doc:"ISO 3166-1 alpha-2 codes. They need the server to have a database of countries."`
}

func (s *server) getNetwork(ctx context.Context, actor iam.Actor, in *InOrg) (*body[Network], error) {
	n, err := s.registry.Networks.Network(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	return &body[Network]{Body: Network(n)}, nil
}

func (s *server) putNetwork(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body Network
}) (*body[Network], error) {
	n, err := s.registry.Networks.SetNetwork(ctx, actor, in.org(), networks.Network(in.Body))
	if err != nil {
		return nil, err
	}
	return &body[Network]{Body: Network(n)}, nil
}

// NetworkCut is whom network rules would disconnect.
type NetworkCut struct {
	Connected int64 `json:"connected" doc:"Devices, gateways and applications that are connected now; some seconds old."`
	Refused   int64 `json:"refused" doc:"Those of them that the rules would refuse."`
}

func (s *server) previewNetwork(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body Network
}) (*body[NetworkCut], error) {
	c, err := s.presence.CutOff(ctx, actor, in.org(), networks.Network(in.Body))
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

func (s *server) getPolicies(ctx context.Context, actor iam.Actor, in *InOrg) (*body[Policies], error) {
	p, err := s.registry.Networks.Policies(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	return &body[Policies]{Body: Policies(p)}, nil
}

func (s *server) updatePolicies(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	Body Policies
}) (*body[Policies], error) {
	p, err := s.registry.Networks.SetPolicies(ctx, actor, in.org(), networks.Policies(in.Body))
	if err != nil {
		return nil, err
	}
	return &body[Policies]{Body: Policies(p)}, nil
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
	if err != nil {
		return nil, err
	}
	return newList(all, "", func(c networks.Compliance) Compliance { return Compliance(c) }), nil
}

func (s *server) listNonCompliant(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
}) (*body[list[DeviceName]], error) {
	all, next, err := s.registry.Networks.NonCompliant(ctx, actor, in.org(), in.page())
	if err != nil {
		return nil, err
	}
	return newList(all, next, func(d records.DeviceName) DeviceName { return DeviceName(d) }), nil
}
