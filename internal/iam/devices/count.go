package devices

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CountDeviceTypes returns how many device types of an organisation f chooses.
func (r *Service) CountDeviceTypes(ctx context.Context, a iam.Actor, org auth.OrgID, f TypeFilter) (int64, error) {
	if !f.byDetails() {
		return r.access.CountChosen(ctx, a, org, "device_type", f.chosen(org), rbac.TypeRead)
	}
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.TypeRead, rbac.Shared)
	if err != nil {
		return 0, err
	}
	if err := f.Metadata.check(); err != nil {
		return 0, err
	}
	return r.typeList(org, f).count(ctx)
}

// CountGroups returns how many resource groups an organisation has, as far as they are
// there for a.
func (r *Service) CountGroups(ctx context.Context, a iam.Actor, org auth.OrgID) (int64, error) {
	if _, h, err := r.access.Permit(ctx, a, org, rbac.GroupRead, rbac.SomeDevices); err != nil || h.Limited {
		return int64(len(h.Groups)), err
	}
	return r.access.CountOf(ctx, a, org, "resource_group", rbac.GroupRead)
}

// Limit returns an organisation's limit on what its devices have, which may grow with their number.
// It checks no permission. Do not call it in a transaction.
func (r *Service) Limit(ctx context.Context, org auth.OrgID, l quota.Limit) (int64, error) {
	limits, err := r.core.Limits(ctx, org)
	return limits.Get(l), err
}

// MostAttached returns the use of quota.OrgGatewayDevices by the gateway that uses most. It checks no permission.
func (r *Service) MostAttached(ctx context.Context, org auth.OrgID) (int64, error) {
	const q = `SELECT COALESCE(MAX((SELECT COUNT(*) FROM device d
		WHERE d.org = g.org AND d.gateway_type = g.type AND d.gateway_id = g.id AND d.gateway_id <> '')), 0)
		FROM device g WHERE g.org = $1 AND g.registers`
	return store.Value[int64](iam.ForOrg(ctx, org), r.core, q, org)
}

const countGroups = `SELECT COUNT(*) FROM resource_group WHERE org = $1`

// GroupsUsed returns an organisation's use of quota.OrgGroups. It checks no permission.
func (r *Service) GroupsUsed(ctx context.Context, org auth.OrgID) (int64, error) {
	return store.Value[int64](iam.ForOrg(ctx, org), r.core, countGroups, org)
}

// checkGroupRoom checks that the organisation of g may have one more such group.
func checkGroupRoom(ctx context.Context, tx *store.Tx, g records.Group, limit int64) error {
	all, err := store.Value[int64](ctx, tx, countGroups, g.Org)
	if err != nil {
		return errs.While("count groups", err)
	}
	if all >= limit {
		return errs.OverLimit.E(errs.Exhausted, "an organisation may have %d groups; delete one, or raise the limit org.groups", limit)
	}
	if g.Where == "" {
		return nil
	}
	following, err := store.Value[int64](ctx, tx, countGroups+` AND condition <> ''`, g.Org)
	if err != nil {
		return errs.While("count groups", err)
	}
	if following >= records.MaxConditionGroups {
		return errs.E(errs.Exhausted, "where: an organisation may have %d groups with a condition; delete one, or add the devices by hand",
			records.MaxConditionGroups)
	}
	return nil
}
