package devices

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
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
