package people

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/oidc"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	maxProviders     = 5
	maxProviderRoles = 50
	maxScopes        = 20
)

// For how many days after a sign-in a membership holds.
const (
	DefaultMembershipDays = 30
	MaxMembershipDays     = 90
)

// A SignInProvider is an OpenID Connect provider through which people sign in to
// one organisation. What they may do there follows from their groups at the
// provider, and only in sessions that came from it: a provider can give nobody
// anything in another organisation, nor take over an account that there is. See join.go for a
// person who has an account already.
type SignInProvider struct {
	Org          auth.OrgID
	Name         string
	Issuer       string   // its URL, https
	ClientID     string   // of us, there
	Scopes       []string // asked for, beside openid
	GroupsClaim  string   // the claim that lists somebody's groups
	Roles        []GroupRole
	SecondFactor []string // the methods (amr, RFC 8176) or contexts (acr) that it asserts and that count as a second factor here
	Days         int      // for how long after a sign-in a membership holds
	Disabled     bool
	Created      time.Time
	Changed      time.Time

	uid    string
	sealed []byte // the client's secret; empty: it has none
}

// A GroupRole says which role a group of a provider stands for, and on which devices. Of several the
// first that somebody is in gives the role.
type GroupRole struct {
	Group  string   `json:"group"`
	Role   string   `json:"role"`
	Groups []string `json:"groups,omitempty"` // of devices; none: all devices
	// AllDevices lifts the limit that the stored provider has for Group. Without it, an entry that names no Groups keeps that limit.
	AllDevices bool `json:"-"`
}

// ParseGroupRole reads GROUP=ROLE, GROUP=ROLE@DEVICE-GROUP,... or GROUP=ROLE@*, which is for all devices.
func ParseGroupRole(text string) (g GroupRole, ok bool) {
	i := strings.LastIndexByte(text, '=') // LDAP group names contain "="
	if i < 0 {
		return g, false
	}
	role, devices, isLimited := strings.Cut(text[i+1:], "@")
	g = GroupRole{Group: strings.TrimSpace(text[:i]), Role: strings.TrimSpace(role), AllDevices: strings.TrimSpace(devices) == "*"}
	if !isLimited || g.AllDevices {
		return g, true
	}
	g.Groups = strings.Fields(strings.ReplaceAll(devices, ",", " "))
	return g, len(g.Groups) > 0
}

// String returns g as ParseGroupRole reads it.
func (g GroupRole) String() string {
	if len(g.Groups) == 0 {
		return g.Group + "=" + g.Role
	}
	return g.Group + "=" + g.Role + "@" + strings.Join(g.Groups, ",")
}

func sameRoles(a, b []GroupRole) bool {
	return slices.EqualFunc(a, b, func(x, y GroupRole) bool {
		return x.Group == y.Group && x.Role == y.Role && slices.Equal(x.Groups, y.Groups)
	})
}

// keepLimits gives the entries of p that do not say on which devices the limit that they have in old.
func (p *SignInProvider) keepLimits(old SignInProvider) {
	p.Roles = slices.Clone(p.Roles)
	for i, g := range p.Roles {
		before := slices.IndexFunc(old.Roles, func(x GroupRole) bool { return x.Group == g.Group })
		if len(g.Groups) == 0 && !g.AllDevices && before >= 0 {
			p.Roles[i].Groups = old.Roles[before].Groups
		}
	}
}

// Endpoint returns what package oidc needs to speak to p. key is the client's secret.
func (p *SignInProvider) Endpoint(key secret.String) oidc.Provider {
	return oidc.Provider{Issuer: p.Issuer, ClientID: p.ClientID, Secret: key, Scopes: p.Scopes, GroupsClaim: p.GroupsClaim}
}

const providerColumns = `org, name, uid, issuer, client_id, sealed_secret, scopes, groups_claim, roles, second_factor, days, disabled, created_at, changed_at`

// ScanRow reads the value from a database row.
func (p *SignInProvider) ScanRow(row store.Scanner) error {
	var scopes, roles, factors string
	err := row.Scan(&p.Org, &p.Name, &p.uid, &p.Issuer, &p.ClientID, &p.sealed, &scopes, &p.GroupsClaim,
		&roles, &factors, &p.Days, &p.Disabled, store.UnixTime(&p.Created), store.UnixTime(&p.Changed))
	if err != nil {
		return err
	}
	p.Scopes, p.SecondFactor = strings.Fields(scopes), strings.Fields(factors)
	return errs.While("decode roles", json.Unmarshal([]byte(roles), &p.Roles))
}

// HasSecret reports whether we have a secret with the provider.
func (p *SignInProvider) HasSecret() bool { return len(p.sealed) > 0 }

func noProvider(name string) error {
	return errs.E(errs.NotFound, "sign-in provider %q not found", iam.Clip(name))
}

func (p *SignInProvider) purpose() string { return "registry/sign-in-provider/" + p.uid }

// check checks p and fills in what has a default.
func (p *SignInProvider) check() error {
	var bad iam.Mistakes
	bad.Add(auth.CheckName("name", p.Name))
	u, err := url.Parse(p.Issuer)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" || len(p.Issuer) > 500 {
		bad.Add(errs.E(errs.Invalid, "issuer must be a URL that begins with https://, without a query, of at most 500 bytes"))
	}
	bad.Add(iam.CheckIdentifier("client_id", p.ClientID, 500))
	if p.ClientID == "" {
		bad.Add(errs.E(errs.Invalid, "client_id must not be empty"))
	}
	if p.GroupsClaim == "" {
		p.GroupsClaim = "groups"
	}
	bad.Add(iam.CheckIdentifier("groups_claim", p.GroupsClaim, 200))
	for field, list := range map[string][]string{"scopes": p.Scopes, "second_factor": p.SecondFactor} {
		if len(list) > maxScopes {
			bad.Add(errs.E(errs.Invalid, "%s must be at most %d, are %d", field, maxScopes, len(list)))
		}
		for _, s := range list {
			if s == "" || len(s) > 200 || strings.ContainsAny(s, " \"\\") || iam.CheckIdentifier(field, s, 200) != nil {
				bad.Add(errs.E(errs.Invalid, "%s: %q is not one word", field, iam.Clip(s)))
			}
		}
	}
	if p.Days == 0 {
		p.Days = DefaultMembershipDays
	}
	if p.Days < 1 || p.Days > MaxMembershipDays {
		bad.Add(errs.E(errs.Invalid, "days must be 1 to %d, is %d", MaxMembershipDays, p.Days))
	}
	if len(p.Roles) == 0 || len(p.Roles) > maxProviderRoles {
		bad.Add(errs.E(errs.Invalid, "roles must map 1 to %d groups to roles, not %d", maxProviderRoles, len(p.Roles)))
	}
	for _, g := range p.Roles {
		if g.Group == "" {
			bad.Add(errs.E(errs.Invalid, "roles: a group must not be empty"))
		}
		bad.Add(iam.CheckText("roles: group", g.Group, 300))
		if g.AllDevices && len(g.Groups) > 0 {
			bad.Add(errs.E(errs.Invalid, "roles: %q has both groups and all_devices; choose one", iam.Clip(g.Group)))
		}
	}
	return bad.Err()
}

func (p *SignInProvider) detail() map[string]any {
	roles := make([]string, 0, len(p.Roles))
	for _, g := range p.Roles {
		roles = append(roles, g.Group+" is "+strings.TrimPrefix(g.String(), g.Group+"="))
	}
	return map[string]any{"issuer": p.Issuer, "client_id": p.ClientID, "groups_claim": p.GroupsClaim, "roles": strings.Join(roles, ", "),
		"second_factor": strings.Join(p.SecondFactor, " "), "days": p.Days, "disabled": p.Disabled, "secret": p.HasSecret()}
}

// mayGive checks that whoever has h has all the rights that p gives to anybody.
func (p *SignInProvider) mayGive(ctx context.Context, tx *store.Tx, h rbac.Holder) error {
	for _, g := range p.Roles {
		rights, err := members.Given(ctx, tx, p.Org, g.Role, len(g.Groups) > 0, g.Groups)
		if err == nil {
			err = members.Within(h, rights)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mayReplace checks that whoever has h may change p. It does not look at p's groups of devices, so that one
// which a restore has left missing can be taken out.
func (p *SignInProvider) mayReplace(ctx context.Context, tx *store.Tx, h rbac.Holder) error {
	roles := SignInProvider{Org: p.Org}
	for _, g := range p.Roles {
		roles.Roles = append(roles.Roles, GroupRole{Role: g.Role})
	}
	return roles.mayGive(ctx, tx, h)
}

// same reports whether those that p let in would be let in by q with the same
// rights.
func (p *SignInProvider) same(q SignInProvider) bool {
	return p.Issuer == q.Issuer && p.ClientID == q.ClientID && p.GroupsClaim == q.GroupsClaim && p.Disabled == q.Disabled &&
		sameRoles(p.Roles, q.Roles) && slices.Equal(p.SecondFactor, q.SecondFactor)
}

func insertProvider(ctx context.Context, tx *store.Tx, p SignInProvider) error {
	roles, err := json.Marshal(p.Roles)
	if err != nil {
		return fmt.Errorf("encode roles: %w", err)
	}
	if p.sealed == nil { // SQLite reads an empty secret as nil, which it would store as NULL
		p.sealed = []byte{}
	}
	const q = `INSERT INTO sign_in_provider (` + providerColumns + `) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14)
		ON CONFLICT (org, name) DO UPDATE SET issuer = excluded.issuer, client_id = excluded.client_id, sealed_secret = excluded.sealed_secret,
		scopes = excluded.scopes, groups_claim = excluded.groups_claim, roles = excluded.roles, second_factor = excluded.second_factor,
		days = excluded.days, disabled = excluded.disabled, changed_at = excluded.changed_at`
	_, err = tx.ExecContext(ctx, q, p.Org, p.Name, p.uid, p.Issuer, p.ClientID, p.sealed, strings.Join(p.Scopes, " "), p.GroupsClaim, string(roles),
		strings.Join(p.SecondFactor, " "), p.Days, p.Disabled, p.Created.UnixMicro(), p.Changed.UnixMicro())
	return errs.While("write sign-in provider", err)
}

func readProvider(ctx context.Context, tx *store.Tx, org auth.OrgID, name string) (SignInProvider, error) {
	const q = `SELECT ` + providerColumns + ` FROM sign_in_provider WHERE org = $1 AND name = $2`
	return iam.One[SignInProvider](tx.QueryRowContext(ctx, q, org, name), noProvider(name))
}

// SignInProviders lists the providers of an organisation.
func (r *Service) SignInProviders(ctx context.Context, a iam.Actor, org auth.OrgID) ([]SignInProvider, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.IssuerRead, rbac.Shared)
	if err != nil {
		return nil, err
	}
	return iam.List[SignInProvider](ctx, r.core, `SELECT `+providerColumns+` FROM sign_in_provider WHERE org = $1 ORDER BY name`, org)
}
