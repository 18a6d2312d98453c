package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
)

func (s *server) complianceRoutes(r router) {
	get(r, "/orgs/{org}/compliance/refusals", "count-refused-connects", "How many connects the network rules and the policies refused, for each device type",
		s.refusedConnects)
}

// RefusedConnects says how many connects of a device type were refused.
type RefusedConnects struct {
	Type    string `json:"type" doc:"Empty for applications, users and people."`
	Policy  int64  `json:"policy" doc:"By the connection policy."`
	Network int64  `json:"network" doc:"By the network rules."`
}

// ComplianceReport says how many connects the network rules and the policies refused.
type ComplianceReport struct {
	From    time.Time         `json:"from" doc:"The beginning of an hour."`
	Until   time.Time         `json:"until"`
	Policy  int64             `json:"policy" doc:"In total, by connection policies."`
	Network int64             `json:"network" doc:"In total, by the network rules."`
	Items   []RefusedConnects `json:"items"`
}

func (s *server) refusedConnects(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	From  time.Time `query:"from" doc:"The first hour to include; default: 7 days ago. 90 days are kept."`
	Until time.Time `query:"until" doc:"The last hour to include; default: now."`
}) (*body[ComplianceReport], error) {
	r := ComplianceReport{From: in.From, Until: in.Until, Items: []RefusedConnects{}}
	if r.Until.IsZero() {
		r.Until = time.Now()
	}
	if r.From.IsZero() {
		r.From = r.Until.AddDate(0, 0, -7)
	}
	all, err := s.registry.Networks.RefusedConnects(ctx, actor, in.org(), r.From, r.Until)
	if err != nil {
		return nil, err
	}
	r.From, r.Until = utc(r.From.Truncate(time.Hour)), utc(r.Until)
	for _, x := range all {
		r.Items = append(r.Items, RefusedConnects(x))
		r.Policy += x.Policy
		r.Network += x.Network
	}
	return &body[ComplianceReport]{Body: r}, nil
}
