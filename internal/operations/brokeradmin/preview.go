package brokeradmin

import (
	"context"
	"net/netip"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// maxPreviewed bounds the clients in a preview of rules. For each client, the preview reads its account and its session.
const maxPreviewed = 1000

// A NetworkPreview says how many of the connected clients network rules would disconnect.
type NetworkPreview struct{ Connected, Refused int64 }

// A PolicyPreview says whom connection policies would disconnect.
type PolicyPreview struct {
	Refused int64 `json:"refused" doc:"Connected devices and gateways that have not presented what the policies ask for."`
}

// A RulePreview says what topic rules would do to the connected clients. Each client counts once.
type RulePreview struct {
	Refused      int64 `json:"refused" doc:"Clients that would be disconnected."`
	Unsubscribed int64 `json:"unsubscribed" doc:"Clients that would lose a subscription."`
	Changed      int64 `json:"changed" doc:"Other clients whose rules would change."`
	Unchecked    int64 `json:"unchecked" doc:"Clients beyond the first 1,000, and those without an account."`
}

// A GrantForecast returns a client's grant before and after a change; nil if it would be refused.
type GrantForecast = func(ctx context.Context, who auth.Principal, client string) (before, after *auth.Grant, err error)

// connections returns the connections that the actor may see.
func (s *Service) connections(ctx context.Context, a iam.Actor, org auth.OrgID) ([]broker.Client, error) {
	visible, err := s.cfg.Access.VisibleClients(ctx, a, org)
	if err != nil {
		return nil, err
	}
	all, err := s.cfg.Brokers().ListClients(ctx, org)
	return slices.DeleteFunc(all, func(c broker.Client) bool { return !visible(c.Who) }), err
}

// PreviewNetwork counts the connections that network rules would refuse. They do not apply to bridges.
func (s *Service) PreviewNetwork(ctx context.Context, a iam.Actor, org auth.OrgID, n networks.Network) (NetworkPreview, error) {
	var p NetworkPreview
	if err := s.cfg.Access.May(ctx, a, org, rbac.NetworkRead, rbac.WholeOrg); err != nil {
		return p, err
	}
	admits, err := s.cfg.Networks.Admits(n)
	if err != nil {
		return p, err
	}
	all, err := s.cfg.Brokers().ListClients(ctx, org)
	for _, c := range all {
		if verify.OfBridge(auth.Ref{Credential: c.Credential}) {
			continue
		}
		p.Connected++
		from, _ := netip.ParseAddr(c.Address) // one that cannot be read is in no range
		if !admits(from) {
			p.Refused++
		}
	}
	return p, err
}

// PreviewPolicies counts the connections that the function check refuses, among those that the actor may see.
func (s *Service) PreviewPolicies(ctx context.Context, a iam.Actor, org auth.OrgID, check func(auth.Ref) error) (PolicyPreview, error) {
	var p PolicyPreview
	all, err := s.connections(ctx, a, org)
	for _, c := range all {
		if check(auth.Ref{Principal: c.Who, Credential: c.Credential}) != nil {
			p.Refused++
		}
	}
	return p, err
}

// PreviewRules counts the effects of a change of the shared topic rules on the connections that the actor may see.
func (s *Service) PreviewRules(ctx context.Context, a iam.Actor, org auth.OrgID, forecast GrantForecast) (RulePreview, error) {
	all, err := s.connections(ctx, a, org)
	if err != nil {
		return RulePreview{}, err
	}
	all = slices.DeleteFunc(all, func(c broker.Client) bool { return c.Who.Kind == auth.Application || c.Who.Kind == auth.Person })
	checked := all[:min(len(all), maxPreviewed)]
	p := RulePreview{Unchecked: int64(len(all) - len(checked))}
	for _, c := range checked {
		if err := s.previewClient(ctx, &p, c, forecast); err != nil {
			return RulePreview{}, err
		}
	}
	return p, nil
}

func (s *Service) previewClient(ctx context.Context, p *RulePreview, c broker.Client, forecast GrantForecast) error {
	before, after, err := forecast(ctx, c.Who, c.Client)
	switch {
	case err != nil:
		return err
	case before == nil:
		p.Unchecked++
		return nil
	case after == nil:
		p.Refused++
		return nil
	case sameRules(before, after):
		return nil
	}
	session, err := s.cfg.Engine.Inspect(ctx, c.Session)
	if err != nil && errs.CodeOf(err) != errs.NotFound { // otherwise it has ended meanwhile
		return err
	}
	lost := func(sub engine.Subscription) bool {
		return before.AllowFilter(sub.Filter) == nil && after.AllowFilter(sub.Filter) != nil
	}
	if slices.ContainsFunc(session.Subscriptions, lost) {
		p.Unsubscribed++
	} else {
		p.Changed++
	}
	return nil
}

func sameRules(a, b *auth.Grant) bool {
	same := func(x, y auth.Rule) bool {
		return x.Deny == y.Deny && x.Exact == y.Exact && x.Filter.String() == y.Filter.String()
	}
	for _, action := range []auth.Action{auth.Publish, auth.Subscribe, auth.Receive} {
		if !slices.EqualFunc(a.Rules(action), b.Rules(action), same) {
			return false
		}
	}
	return true
}
