package devices

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// NamesByID returns the sorted TYPE:ID of all devices that have one of these ids, by id. Those that a may not see are left out.
func (r *Service) NamesByID(ctx context.Context, a iam.Actor, org auth.OrgID, ids []string) (map[string][]string, error) {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.DeviceRead, rbac.SomeDevices)
	if err != nil || h.Limited && len(h.Groups) == 0 {
		return nil, err
	}
	byID := map[string][]string{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if auth.CheckDeviceID("id", id) != nil {
			continue
		}
		q := iam.Statement{Args: []any{org, id}}
		query := `SELECT type || ':' || id FROM device WHERE org = $1 AND id = $2`
		if h.Limited {
			query += ` AND ` + records.InGroups(&q, org, "device", h.Groups)
		}
		byID[id], err = store.Column[string](ctx, r.core.DB, query+` ORDER BY type`, q.Args...)
		if err != nil {
			return nil, err
		}
	}
	return byID, nil
}
