package networks

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Compliance says how many devices of a type meet its policy. All devices have a token, so only certificates can be missing.
type Compliance struct {
	Type    string
	Policy  string
	Devices int64
	Without int64 // of them: without a certificate that is good now, though the policy asks for one
}

// Compliance returns, for each device type, how its devices would comply if the policies were changed as p says.
// It is a preview, and changes nothing. The zero p means no change.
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
		const q = `SELECT t.id, (SELECT COUNT(*) FROM device d WHERE d.org = t.org AND d.type = t.id)
			FROM device_type t WHERE t.org = $1 ORDER BY t.id`
		all, err = store.List(ctx, tx, func(c *Compliance, row store.Scanner) error {
			err := row.Scan(&c.Type, &c.Devices)
			c.Policy = now.after(p, c.Type)
			return err
		}, q, org)
		return errs.While("count devices", err)
	})
	if err != nil {
		return nil, err
	}
	for i := range all {
		c := &all[i]
		if c.Devices == 0 || !asksForCertificate(c.Policy) {
			continue
		}
		err := r.eachWithoutCertificate(ctx, org, records.DeviceName{Type: c.Type}, func(from string, q iam.Statement) (bool, error) {
			without, err := store.Value[int64](ctx, r.core, `SELECT COUNT(*)`+from, q.Args...)
			c.Without += without
			return true, err
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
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

// hasCertificate is the condition that a row d of device has a certificate that is valid at $2: one of ours, a
// registered one, or one from its organisation's own authority with which the device has connected.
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
	const q = `SELECT t.id FROM device_type t JOIN org o ON o.id = t.org WHERE t.org = $1 AND t.id >= $2
		AND (t.connection_policy IN ('certificate', 'both') OR t.connection_policy = '' AND o.connection_policy IN ('certificate', 'both'))
		ORDER BY t.id`
	types, err := store.Column[string](ctx, r.core, q, org, key[0])
	if err != nil {
		return nil, "", err
	}
	var all []records.DeviceName
	for _, typ := range types {
		after := records.DeviceName{Type: typ}
		if typ == key[0] {
			after.ID = key[1]
		}
		err := r.eachWithoutCertificate(ctx, org, after, func(from string, q iam.Statement) (bool, error) {
			query := `SELECT d.type, d.id` + from + ` ORDER BY d.id LIMIT ` + q.Arg(size+1)
			some, err := records.ReadNames(ctx, r.core, query, q.Args...)
			all = append(all, some...)
			return len(all) <= size, err
		})
		if err != nil {
			return nil, "", err
		}
		if len(all) > size {
			break
		}
	}
	all, next := iam.Cut(all, size, func(d records.DeviceName) string { return iam.Cursor("noncompliant", d.Type, d.ID) })
	return all, next, nil
}

// A rangeQuery completes and runs a query from its FROM on. It reports whether the next range is wanted.
type rangeQuery func(from string, q iam.Statement) (more bool, err error)

// eachWithoutCertificate runs a query, range by range, on the devices of a type that follow a given device and have no valid certificate.
func (r *Service) eachWithoutCertificate(ctx context.Context, org auth.OrgID, after records.DeviceName, run rangeQuery) error {
	previous := records.DeviceRange{Last: after}
	for previous.Last.Type == after.Type {
		next, err := store.Read(ctx, r.core, func(tx *store.Tx) (records.DeviceRange, error) { return previous.Next(ctx, tx, org) })
		if err != nil {
			return err
		}
		q := iam.Statement{Args: []any{org, r.core.Now().UnixMicro(), after.Type, next.After.ID}}
		from := ` FROM device d WHERE d.org = $1 AND d.type = $3 AND d.id > $4 AND NOT ` + hasCertificate
		if next.Last.Type == after.Type {
			from += ` AND d.id <= ` + q.Arg(next.Last.ID)
		}
		more, err := run(from, q)
		if err != nil || !more {
			return err
		}
		previous = next
	}
	return nil
}
