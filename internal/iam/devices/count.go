package devices

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CountDeviceTypes returns how many device types of an organisation f chooses.
func (r *Service) CountDeviceTypes(ctx context.Context, a iam.Actor, org auth.OrgID, f TypeFilter) (int64, error) {
	return r.access.CountChosen(ctx, a, org, "device_type", f.chosen(org), rbac.TypeRead)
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
