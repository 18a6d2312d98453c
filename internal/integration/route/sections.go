package route

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

var sections = []resource.Section{{
	Name: "routes", Path: "/routes", Key: "name", Noun: "route", Phase: resource.Rules, Permission: "bridge:write",
	Secrets: "password key", Addresses: "from to", Kept: "limited groups", Unordered: "groups",
	Impact: impact,
	When:   func(route resource.Object) bool { return !route.Is("managed") },
	Check:  refuseUserInfo,
	Normalise: func(route resource.Object) {
		if len(route.Texts("groups")) > 0 {
			route.Set("limited", true)
		}
		if kindOf(route.Text("to")).Name == postgres.Kind.Name && route.Text("username") == defaultRole {
			delete(route, "username")
		}
	},
}}

var withUserInfo = regexp.MustCompile(`^[\w+.-]+://[^/?#]*@`)

// refuseUserInfo keeps credentials in their own fields. The server would move them there, so a file would never match.
func refuseUserInfo(route resource.Object) error {
	if withUserInfo.MatchString(route.Text("from")) || withUserInfo.MatchString(route.Text("to")) {
		return errs.E(errs.Invalid, "the URL must not have a user or a password; give them as username and password")
	}
	return nil
}

// StoredSecrets returns the values of a route that the API hides, by field, for comparison with a configuration file.
// It checks no permission.
func (s *Service) StoredSecrets(ctx context.Context, org auth.OrgID, name string) (map[string]secret.String, error) {
	ctx = store.ForOrg(ctx, string(org))
	all, err := store.Read(ctx, s.cfg.DB, func(tx *store.Tx) ([]*record, error) { return readRecords(ctx, tx, org) })
	if err != nil {
		return nil, outage.Wrap(err)
	}
	i := slices.IndexFunc(all, func(r *record) bool { return r.name == name })
	if i < 0 {
		return nil, errNoRoute(name)
	}
	p, err := s.planOf(ctx, all[i])
	if err != nil {
		return nil, err
	}
	secrets := map[string]secret.String{"password": p.spec.Password, "key": p.spec.Key}
	if strings.HasSuffix(p.shown().To, webhook.HiddenPart) {
		secrets["to"] = secret.New(p.spec.To)
	}
	return secrets, nil
}
