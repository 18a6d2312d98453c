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

// A Compliance says how many devices of a type have what its policy asks for. All
// devices have a token, so that it is certificates that may lack.
type Compliance struct {
	Type    string
	Policy  string
	Devices int64
	Without int64 // of them: without a certificate that is good now, though the policy asks for one
}

// Compliance returns, for each device type, how its devices comply with policies
// changed as p says, which is not done: a look before the change. The zero p is no
// change.
func (r *Service) Compliance(ctx context.Context, a iam.Actor, org auth.OrgID, p Policies) ([]Compliance, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.NetworkRead, rbac.WholeOrg)
	if err != nil {
		return nil, err
	}
	if err := p.check(); err != nil {
		return nil, err
	}
	var all []Compliance
	err = r.core.View(ctx, func(tx *store.Tx) error {
		now, err := readPolicies(ctx, tx, org)
		if err != nil {
			return err
		}
		const q = `SELECT t.id, (SELECT COUNT(*) FROM device d WHERE d.org = t.org AND d.type = t.id),
			(SELECT COUNT(*) FROM device d WHERE d.org = t.org AND d.type = t.id AND ` + hasCertificate + `)
			FROM device_type t WHERE t.org = $1 ORDER BY t.id`
		all, err = store.List(ctx, tx, func(c *Compliance, row store.Scanner) error {
			var with int64
			if err := row.Scan(&c.Type, &c.Devices, &with); err != nil {
				return err
			}
			if c.Policy = now.after(p, c.Type); asksForCertificate(c.Policy) {
				c.Without = c.Devices - with
			}
			return nil
		}, q, org, r.core.Now().UnixMicro())
		return errs.While("count devices", err)
	})
	return all, err
}

// after returns the policy of a type if p were changed as change says.
func (p Policies) after(change Policies, typ string) string {
	of, changed := change.Types[typ]
	if !changed {
		of = p.Types[typ]
	}
	for _, s := range []string{of, change.Default, p.Default} {
		if s != "" {
			return s
		}
	}
	return PolicyEither
}

func asksForCertificate(policy string) bool {
	return policy == PolicyCertificate || policy == PolicyBoth
}

// hasCertificate says of a row d of device that it has a certificate that is good at $2:
// one of ours, a registered one, or one of its organisation's own authority, with which it was here.
const hasCertificate = `(EXISTS (SELECT 1 FROM device_certificate c WHERE c.org = d.org AND c.type = d.type AND c.device = d.id AND c.not_after > $2)
	OR EXISTS (SELECT 1 FROM registered_certificate g WHERE g.org = d.org AND g.type = d.type AND g.device = d.id
		AND (g.ends_at = 0 OR g.ends_at > $2) AND NOT ` + records.RegistrationRevoked + `)
	OR EXISTS (SELECT 1 FROM client_certificate c JOIN client_authority x ON x.org = c.org AND x.id = c.authority AND x.active
		WHERE c.org = d.org AND c.type = d.type AND c.device = d.id AND c.ends_at > $2))`

// NonCompliant lists the devices that have no certificate that is good now, though
// their policy asks for one.
func (r *Service) NonCompliant(ctx context.Context, a iam.Actor, org auth.OrgID, p iam.Page) ([]records.DeviceName, string, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.NetworkRead, rbac.WholeOrg)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	key, err := p.Position("noncompliant", 2)
	if err != nil {
		return nil, "", err
	}
	const q = `SELECT d.type, d.id FROM device d WHERE d.org = $1 AND (d.type, d.id) > ($3, $4)
		AND EXISTS (SELECT 1 FROM device_type t JOIN org o ON o.id = t.org WHERE t.org = d.org AND t.id = d.type
			AND (t.connection_policy IN ('certificate', 'both') OR t.connection_policy = '' AND o.connection_policy IN ('certificate', 'both')))
		AND NOT ` + hasCertificate + `
		ORDER BY d.type, d.id LIMIT $5`
	all, err := iam.List[records.DeviceName](ctx, r.core, q, org, r.core.Now().UnixMicro(), key[0], key[1], size+1)
	if err != nil {
		return nil, "", err
	}
	all, next := iam.Cut(all, size, func(d records.DeviceName) string { return iam.Cursor("noncompliant", d.Type, d.ID) })
	return all, next, nil
}
