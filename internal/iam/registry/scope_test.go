package registry

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An account that is limited to a group cannot create a credential that is not.
func TestLimitedAccountStaysLimited(t *testing.T) {
	h := newHeld(t)
	ctx := t.Context()
	check(t, h.SetApplicationRights(ctx, h.admin, Application{Org: h.org, Key: h.key.Key, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}}))
	limited := h.actor()
	wider, _, err := h.CreateApplication(ctx, h.admin, Application{Org: h.org, Role: rbac.Application})
	check(t, err)
	user := auth.Principal{Org: h.org, Kind: auth.User, ID: "u"}
	for name, err := range map[string]error{
		"trust an issuer":       second(h.CreateIssuer(ctx, limited, Issuer{Org: h.org, Name: "own"})),
		"change an issuer":      second(h.UpdateIssuer(ctx, limited, Issuer{Org: h.org, Name: "own"})),
		"trust a CA":            second(h.CreateAuthority(ctx, limited, ClientAuthority{Org: h.org, Name: "own"})),
		"change a CA":           second(h.UpdateAuthority(ctx, limited, h.org, "id", AuthorityChange{})),
		"grant support":         second(h.GrantSupport(ctx, limited, h.org, "id", true)),
		"create a user":         third(h.CreateUser(ctx, limited, User{Org: h.org, Name: user.ID})),
		"rotate a password":     second(h.RotateToken(ctx, limited, user, Rotation{})),
		"change a user's rules": h.SetUserRules(ctx, limited, h.org, user.ID, nil),
		"change shared rules":   h.SetOrgRules(ctx, limited, h.org, nil),
		"rotate a wider key":    second(h.RotateToken(ctx, limited, wider.Principal(), Rotation{})),
		"create a wider key":    third(h.CreateApplication(ctx, limited, Application{Org: h.org, Role: rbac.Reader})),
	} {
		t.Run(name, func(t *testing.T) { wantCode(t, err, errs.Denied) })
	}
}
