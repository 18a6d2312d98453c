package profile

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// TokenLimits narrow the rights of a client that signed in with a token of an identity
// provider. They never add any. Their filters may have templates.
type TokenLimits struct {
	Rules []auth.Rule // of the issuer; none: it sets no limit

	ClaimedActions []auth.Action // the actions for which the issuer reads topics from claims
	Claimed        []auth.Rule   // what those claims allow

	BindsClient bool // the token vouches for the client identifier
}

// narrows reports whether there are any limits. t may be nil.
func (t *TokenLimits) narrows() bool { return t != nil && len(t.Rules)+len(t.ClaimedActions) > 0 }

// maxIntersection bounds the rules that result from two lists.
const maxIntersection = 4096

var errTooManyRules = errs.E(errs.Denied,
	"the token's topics combine with the client's and the issuer's rules to more than %d rules; use fewer", maxIntersection)

// templateName returns the text that replaces %u in the rules of an issuer and in its claims.
func templateName(p auth.Principal) string {
	if p.Kind == auth.Device || p.Kind == auth.Gateway || p.Kind == auth.External {
		_, name, _ := strings.Cut(p.ID, ":")
		return name
	}
	return p.ID
}

// expandForToken fills in the templates of an issuer's rules or of a token's claims.
func (id Identity) expandForToken(rules []auth.Rule) ([]auth.Rule, error) {
	name := templateName(id.Ref.Principal)
	with := Identity{Ref: id.Ref, Rules: rules, Clients: slices.Concat(id.Clients, []string{name})}
	with.AnyClient = id.AnyClient || id.Token != nil && id.Token.BindsClient
	return expand(with, name)
}

// limitByToken narrows rules to the limits of id's token.
func (id Identity) limitByToken(rules []auth.Rule) ([]auth.Rule, error) {
	if id.Token == nil {
		return rules, nil
	}
	// A device may renew its certificate whatever its token says.
	var renewal, limited []auth.Rule
	for _, r := range rules {
		if id.Renews && strings.HasPrefix(r.Filter.String(), certificateRoot) {
			renewal = append(renewal, r)
		} else {
			limited = append(limited, r)
		}
	}
	var err error
	if len(id.Token.Rules) > 0 {
		limited, err = id.intersect(limited, id.Token.Rules, auth.Publish, auth.Subscribe, auth.Receive)
		if err != nil {
			return nil, err
		}
	}
	limited, err = id.intersect(limited, id.Token.Claimed, id.Token.ClaimedActions...)
	if err != nil {
		return nil, err
	}
	return append(limited, renewal...), nil
}

// intersect returns rules that allow an action where both rules and limits do. Rules for
// other actions stay as they are.
//
// The last match decides in both lists. So each limit that allows is replaced by the whole of
// rules, cut down to its filter, and each one that denies is kept.
func (id Identity) intersect(rules, limits []auth.Rule, actions ...auth.Action) ([]auth.Rule, error) {
	limits, err := id.expandForToken(limits)
	if err != nil {
		return nil, err
	}
	both := slices.DeleteFunc(slices.Clone(rules), func(r auth.Rule) bool { return slices.Contains(actions, r.Action) })
	most := len(rules) + maxIntersection
	for _, limit := range limits {
		if limit.Deny {
			both = append(both, limit)
			continue
		}
		for _, r := range rules {
			if r.Action != limit.Action {
				continue
			}
			if f, ok := r.Filter.Intersect(limit.Filter); ok {
				both = append(both, auth.Rule{Action: r.Action, Filter: f, Deny: r.Deny, Exact: r.Exact})
			}
		}
		if len(both) > most {
			return nil, errTooManyRules
		}
	}
	return both, nil
}
