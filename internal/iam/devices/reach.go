package devices

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Reach is with which devices of an organisation somebody may do something.
type Reach struct {
	org      auth.OrgID
	limited  bool
	groups   []string
	lastSeen *LastSeen // nil: conditions lack that field
}

// Reach is access.Guard.Permit for the packages outside iam. It returns with which devices of org a may do p.
func (r *Service) Reach(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission, scope rbac.Scope) (context.Context, Reach, error) {
	ctx, h, err := r.access.Permit(ctx, a, org, p, scope)
	x := r.WholeOrg(org)
	x.limited, x.groups = h.Limited, h.Groups
	return ctx, x, err
}

// ReachEnds returns when a person's membership or support access in org ends, or the zero time.
func (r *Service) ReachEnds(ctx context.Context, a iam.Actor, org auth.OrgID) (time.Time, error) {
	h, err := r.access.Holder(ctx, a, org)
	return h.Until, err
}

// Fingerprint is access.Guard.Fingerprint for the packages outside iam.
func (r *Service) Fingerprint(ctx context.Context, a iam.Actor, org auth.OrgID) (string, error) {
	return r.access.Fingerprint(ctx, a, org)
}

// All refuses who reaches some devices only.
func (x Reach) All() error { return access.Unlimited(rbac.Holder{Limited: x.limited}) }

// CoversGroup reports whether x reaches every device that a resource group has or gets.
func (x Reach) CoversGroup(id string) bool { return !x.limited || slices.Contains(x.groups, id) }

// Device returns a device that x reaches. Another is not there for it.
func (x Reach) Device(ctx context.Context, tx *store.Tx, typ, id string) (records.Device, error) {
	if _, err := records.ReadOrg(ctx, tx, x.org); err != nil {
		return records.Device{}, err
	}
	d, err := records.ReadDevice(ctx, tx, x.org, typ, id)
	if err != nil || !x.limited {
		return d, err
	}
	for _, g := range x.groups {
		if is, err := records.InGroup(ctx, tx, x.org, g, typ, id); is || err != nil {
			return d, err
		}
	}
	return records.Device{}, records.NoDevice(typ, id)
}

// Where returns the condition that x reaches a row d of device, for a statement that has
// args so far, and its arguments with those of the condition.
func (x Reach) Where(d string, args []any) (string, []any) {
	switch {
	case !x.limited:
		return "TRUE", args
	case len(x.groups) == 0:
		return "FALSE", args
	}
	q := iam.Statement{Args: args}
	is := records.InGroups(&q, x.org, d, x.groups)
	return is, q.Args
}

// Names returns a query for the columns type and id of the devices that x reaches, in a
// statement whose first argument is the organisation, and args with its own appended.
// Unlike a condition from Where, it does not read the devices outside of x's groups.
func (x Reach) Names(args []any) (string, []any) {
	const all = `SELECT type, id FROM device WHERE org = $1`
	switch {
	case !x.limited:
		return all, args
	case len(x.groups) == 0:
		return all + ` AND FALSE`, args
	}
	q := iam.Statement{Args: args}
	query := `SELECT type, device AS id FROM resource_group_device WHERE org = $1 AND ` + q.In("group_id", x.groups)
	var gateways []string
	for _, g := range x.groups {
		if typ, id, ok := records.GatewayOf(x.org, g); ok {
			gateways = append(gateways, "("+q.Arg(typ)+", "+q.Arg(id)+")")
		}
	}
	if len(gateways) > 0 {
		list := `(VALUES ` + strings.Join(gateways, ", ") + `)`
		query += ` UNION ` + all + ` AND (type, id) IN ` + list
		query += ` UNION ` + all + ` AND gateway_id <> '' AND (gateway_type, gateway_id) IN ` + list
	}
	return query, q.Args
}

// Devices checks that x reaches all of the devices, which are few thousand at most.
func (x Reach) Devices(ctx context.Context, tx *store.Tx, all []records.DeviceName) error {
	if _, err := records.ReadOrg(ctx, tx, x.org); err != nil {
		return err
	}
	reached, err := Selection{reach: x}.Among(ctx, tx, all)
	if err != nil {
		return err
	}
	if missing := without(all, reached); len(missing) > 0 {
		return records.NoDevice(missing[0].Type, missing[0].ID)
	}
	return nil
}

// Describe changes, within tx, what is said about a device, as the device itself says
// it. Nothing is on the audit record: no more than of what else it reports.
func (r *Service) Describe(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string, c records.DetailsChange) error {
	d, known, err := r.described(ctx, tx, org, typ, id, c)
	if err != nil || known {
		return err
	}
	if c.Metadata != nil {
		if err := noteReplacedReport(ctx, tx, d); err != nil {
			return err
		}
	}
	r.watchers.DeviceChanged(tx, org, typ, id)
	const q = `UPDATE device SET info = $4, metadata = $5, updated_at = $6, stated_metadata = $7 WHERE org = $1 AND type = $2 AND id = $3`
	details := d.Sealed()
	err = sealed.Exec(ctx, tx, q, org, typ, id, details.Info, details.Metadata, r.core.Now().UnixMicro(), details.StatedMetadata)
	if err != nil {
		return errs.While("update device", err)
	}
	_, err = r.regroup(ctx, tx, org, d.Name())
	return err
}

// Described reports whether all that c says about a device is known already.
func (r *Service) Described(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string, c records.DetailsChange) (bool, error) {
	_, known, err := r.described(ctx, tx, org, typ, id, c)
	return known, err
}

// described returns a device with what c says about it, and whether that was known.
func (r *Service) described(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, id string, c records.DetailsChange) (d records.Device, known bool, err error) {
	if d, err = records.ReadDevice(ctx, tx, org, typ, id); err != nil {
		return d, false, err
	}
	before := d.Details
	_, err = c.Apply(&d.Details, r.core.Now())
	d.StatedMetadata = cmp.Or(d.StatedMetadata, before.Metadata, "{}")
	if d.StatedMetadata == cmp.Or(d.Metadata, "{}") {
		d.StatedMetadata = ""
	}
	return d, d.Details == before, err
}
