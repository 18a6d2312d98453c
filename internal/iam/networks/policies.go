package networks

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The connection security policies: what a device or gateway must present.
const (
	PolicyEither      = "either"      // a token or a certificate
	PolicyToken       = "token"       // a token; a certificate may come with it
	PolicyCertificate = "certificate" // a certificate; a token may come with it
	PolicyBoth        = "both"        // a token and a certificate
)

// Policies are the connection security policies of an organisation.
type Policies struct {
	Default string
	Types   map[string]string // of device types that have another
}

// checkPolicy checks the name of a policy. field names it in the error.
func checkPolicy(field, s string) error {
	switch s {
	case PolicyEither, PolicyToken, PolicyCertificate, PolicyBoth:
		return nil
	case "tls-optional", "optional", "none":
		return errs.E(errs.Invalid, "%s: %q is not supported: KeepMQ always requires TLS and authentication", field, s)
	}
	return errs.E(errs.Invalid, "%s must be %q, %q, %q or %q, is %q", field, PolicyEither, PolicyToken, PolicyCertificate, PolicyBoth, iam.Clip(s))
}

// suffices checks that a device or gateway has presented what its policy asks for.
func (g *gate) suffices(ref auth.Ref) error {
	if k := ref.Principal.Kind; k != auth.Device && k != auth.Gateway {
		return nil
	}
	typ, _ := ref.Principal.TypeAndID()
	policy := g.policy
	if p, ok := g.policies[typ]; ok {
		policy = p
	}
	var token, certificate bool
	for proof := range strings.SplitSeq(ref.Credential, ",") {
		kind, _, _ := strings.Cut(proof, ":")
		certificate = certificate || kind == "cert" || kind == "outside"
		token = token || kind == "token" || kind == "issuer"
	}
	needsToken := policy == PolicyToken || policy == PolicyBoth
	needsCertificate := policy == PolicyCertificate || policy == PolicyBoth
	switch {
	case needsToken && !token:
		return errs.Wrap(errs.Denied, refusals.ErrPolicy, fmt.Sprintf("the connection policy %q of this device type asks for a token", policy))
	case needsCertificate && !certificate:
		return errs.Wrap(errs.Denied, errors.Join(refusals.ErrPolicy, auth.ErrNoCertificate), fmt.Sprintf("the connection policy %q of this device type asks for a certificate", policy))
	}
	return nil
}

// readPolicies reads the policies of an organisation into g.
func (g *gate) readPolicies(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	if err := tx.QueryRowContext(ctx, `SELECT connection_policy FROM org WHERE id = $1`, org).Scan(&g.policy); err != nil {
		return fmt.Errorf("read policy: %w", err)
	}
	const q = `SELECT id, connection_policy FROM device_type WHERE org = $1 AND connection_policy <> ''`
	err := store.Each(ctx, tx, func(rows *sql.Rows) error {
		var typ, policy string
		if err := rows.Scan(&typ, &policy); err != nil {
			return err
		}
		g.policies[typ] = policy
		return nil
	}, q, org)
	return errs.While("list policies", err)
}

func readPolicies(ctx context.Context, tx *store.Tx, org auth.OrgID) (Policies, error) {
	g := gate{policies: map[string]string{}}
	if _, err := records.ReadOrg(ctx, tx, org); err != nil {
		return Policies{}, err
	}
	err := g.readPolicies(ctx, tx, org)
	return Policies{Default: g.policy, Types: g.policies}, err
}

// Policies returns the connection security policies of an organisation.
func (r *Service) Policies(ctx context.Context, a iam.Actor, org auth.OrgID) (Policies, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.NetworkRead, rbac.Shared)
	if err != nil {
		return Policies{}, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (Policies, error) {
		return readPolicies(ctx, tx, org)
	})
}

// check checks a change of policies: an empty default stays, and a type with an
// empty policy has that of the organisation from then on.
func (p Policies) check() error {
	var bad iam.Mistakes
	if p.Default != "" {
		bad.Add(checkPolicy("default", p.Default))
	}
	for _, typ := range slices.Sorted(maps.Keys(p.Types)) {
		if p.Types[typ] != "" {
			bad.Add(checkPolicy("types: "+iam.Clip(typ), p.Types[typ]))
		}
	}
	if len(p.Types) > iam.MaxLimit {
		return errs.E(errs.Invalid, "types must be at most %d, are %d", iam.MaxLimit, len(p.Types))
	}
	return bad.Err()
}

// SetPolicies changes the connection security policies of an organisation. Who is
// connected without what they ask for is disconnected.
func (r *Service) SetPolicies(ctx context.Context, a iam.Actor, org auth.OrgID, p Policies) (Policies, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.NetworkWrite, rbac.WholeOrg)
	if err != nil {
		return Policies{}, err
	}
	if err := p.check(); err != nil {
		return Policies{}, err
	}
	var now Policies
	err = r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "policy.update", Target: string(org), Gates: true, Renew: []auth.Principal{{Org: org}}}
		old, err := readPolicies(ctx, tx, org)
		if err != nil {
			return e, err
		}
		if p.Default != "" {
			if _, err := tx.ExecContext(ctx, `UPDATE org SET connection_policy = $2 WHERE id = $1`, org, p.Default); err != nil {
				return e, fmt.Errorf("update policy: %w", err)
			}
		}
		for _, typ := range slices.Sorted(maps.Keys(p.Types)) {
			res, err := tx.ExecContext(ctx, `UPDATE device_type SET connection_policy = $3 WHERE org = $1 AND id = $2`, org, typ, p.Types[typ])
			if err := store.Found(res, err, records.NoType(iam.Clip(typ))); err != nil {
				return e, err
			}
		}
		if now, err = readPolicies(ctx, tx, org); err != nil {
			return e, err
		}
		e.Detail = map[string]any{"policies": now.text(), "before": old.text()}
		return e, nil
	})
	return now, err
}

// text writes policies for the audit record.
func (p Policies) text() string {
	all := []string{"default " + p.Default}
	for _, typ := range slices.Sorted(maps.Keys(p.Types)) {
		all = append(all, typ+" "+p.Types[typ])
	}
	return strings.Join(all, ", ")
}

// PolicyCheck returns the check that connections would have to pass after SetPolicies with p. It changes nothing.
func (r *Service) PolicyCheck(ctx context.Context, a iam.Actor, org auth.OrgID, p Policies) (func(auth.Ref) error, error) {
	if err := r.access.May(ctx, a, org, rbac.NetworkRead, rbac.WholeOrg); err != nil {
		return nil, err
	}
	now, err := r.Policies(ctx, a, org)
	if err != nil {
		return nil, err
	}
	return func(ref auth.Ref) error {
		typ, _ := ref.Principal.TypeAndID()
		g := gate{policy: now.after(p, typ)}
		return g.suffices(ref)
	}, p.check()
}
