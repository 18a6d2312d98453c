package verify

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// ExpectedGrant returns the grant that a client would get if it connected now, or nil if it would be refused. It is a prediction:
// a signed token or a network rule may change the result. It admits nobody, and the caller must check who may see the result.
func (r *Service) ExpectedGrant(ctx context.Context, who auth.Principal, client string) (*auth.Grant, error) {
	ctx = iam.ForOrg(ctx, who.Org)
	acc, err := r.someone(ctx, who)
	if err != nil {
		if errs.CodeOf(err) == errs.NotFound {
			return nil, nil
		}
		return nil, err
	}
	grant, err := r.grantAnywhere(ctx, acc, auth.Ref{Principal: acc.Principal, Client: client})
	if err != nil && !cannotConnect(err) {
		return nil, err
	}
	return grant, nil
}

// grantAnywhere returns an account's grant regardless of the address and the credential with which it would connect.
func (r *Service) grantAnywhere(ctx context.Context, acc *access.Account, ref auth.Ref) (*auth.Grant, error) {
	locked := acc.Lockable(ref)
	locked.Anywhere = true
	if err := r.access.Unlocked(ctx, locked); err != nil {
		return nil, err
	}
	return r.rightsOf(ctx, acc, ref)
}

// cannotConnect reports whether an error of grantAnywhere is a refusal, rather than a check that could not be made.
func cannotConnect(err error) bool {
	code := errs.CodeOf(err)
	return code == errs.Internal || code == errs.Denied
}

// A RuleForecast predicts grants under shared topic rules that are not in force.
type RuleForecast struct {
	service   *Service
	rules     []auth.Rule
	anyClient bool
}

// ForecastRules checks the rules, and checks that the actor may read the existing rules that they are combined with.
func (r *Service) ForecastRules(ctx context.Context, a iam.Actor, org auth.OrgID, rules []records.Rule, anyClient bool) (RuleForecast, error) {
	for _, needed := range []rbac.Permission{rbac.RuleRead, rbac.UserRead} {
		if err := r.access.May(ctx, a, org, needed, rbac.WholeOrg); err != nil {
			return RuleForecast{}, err
		}
	}
	parsed, err := records.ParseRules(rules)
	return RuleForecast{r, parsed, anyClient}, err
}

// Grants returns a client's ExpectedGrant under the present rules, and under those of the forecast.
func (f RuleForecast) Grants(ctx context.Context, who auth.Principal, client string) (before, after *auth.Grant, err error) {
	if who.Kind == auth.External { // only its token says what it may do
		return before, after, nil
	}
	before, err = f.service.ExpectedGrant(ctx, who, client)
	if err != nil || before == nil {
		return nil, nil, err
	}
	ctx = iam.ForOrg(ctx, who.Org)
	acc, err := f.service.someone(ctx, who)
	if err != nil {
		return nil, nil, err
	}
	after, err = f.service.grantAnywhere(ctx, acc.WithSharedRules(f.rules, f.anyClient), before.Ref())
	if err != nil && !cannotConnect(err) {
		return nil, nil, err
	}
	return before, after, nil
}
