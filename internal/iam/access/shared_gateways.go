package access

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// MayForClient is May for the connection of a client. That of a gateway serves all its devices, so a must reach those too.
func (r *Guard) MayForClient(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission, who auth.Principal) error {
	scope := About(who)
	if scope == rbac.WholeOrg {
		return r.May(ctx, a, org, p, scope)
	}
	ctx, h, err := r.Permit(ctx, a, org, p, scope)
	if err != nil {
		return err
	}
	name := records.SplitName(who.ID)
	shared, err := r.sharedGateways(ctx, org, h.Groups, name)
	if err != nil || !shared.Has(who.ID) {
		return err
	}
	return records.SharedGateway(name)
}

// sharedGateways returns the gateways of some groups that also carry other devices. It looks only at one, if that has an ID.
func (r *Guard) sharedGateways(ctx context.Context, org auth.OrgID, groups []string, only records.DeviceName) (nameset.Set, error) {
	if len(groups) == 0 {
		return nameset.Of(), nil
	}
	q := iam.Statement{Args: []any{org}}
	if only.ID != "" {
		q.And("d.type = %s AND d.id = %s", only.Type, only.ID)
	} else {
		q.And("d.type IN (SELECT id FROM device_type WHERE org = $1 AND class = %s)", records.ClassGateway)
	}
	query := records.DeviceNames + `AND ` + q.Where[0] + ` AND ` + records.InGroups(&q, org, "d", groups) + ` AND ` + records.CarriesOutside(&q, org, groups)
	names, err := store.Column[string](ctx, r.core, query, q.Args...)
	return nameset.Of(names...), errs.While("look for shared gateways", err)
}
