package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
)

// ProposedRules are shared topic rules that are not in force.
type ProposedRules struct {
	Rules []Rule `json:"rules,omitempty" maxItems:"100"`
	Any   bool   `json:"any,omitempty" doc:"%c stands for any client identifier."`
}

func (s *server) previewRules(ctx context.Context, actor iam.Actor, in *inOrgBody[ProposedRules]) (*body[brokeradmin.RulePreview], error) {
	var proposed []records.Rule
	for _, r := range in.Body.Rules {
		proposed = append(proposed, records.Rule(r))
	}
	forecast, err := s.registry.Verifier.ForecastRules(ctx, actor, in.org(), proposed, in.Body.Any)
	if err != nil {
		return nil, err
	}
	preview, err := s.Broker.PreviewRules(ctx, actor, in.org(), forecast.Grants)
	return reply(preview, err, same)
}

func (s *server) previewPolicies(ctx context.Context, actor iam.Actor, in *inOrgBody[Policies]) (*body[brokeradmin.PolicyPreview], error) {
	check, err := s.registry.Networks.PolicyCheck(ctx, actor, in.org(), networks.Policies(in.Body))
	if err != nil {
		return nil, err
	}
	preview, err := s.Broker.PreviewPolicies(ctx, actor, in.org(), check)
	return reply(preview, err, same)
}
