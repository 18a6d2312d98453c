package networks

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// RefusedConnects says how many connects of a device type were refused, though they
// proved who they are; without a type, of applications, users and people.
type RefusedConnects struct {
	Type    string
	Policy  int64 // by the connection policy
	Network int64 // by the network rules
}

// RefusedConnects returns how many connects network rules and connection policies
// refused from one hour until another, for each device type of which there were some.
func (r *Service) RefusedConnects(ctx context.Context, a iam.Actor, org auth.OrgID, from, until time.Time) ([]RefusedConnects, error) {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.NetworkRead, rbac.WholeOrg)
	if err == nil && !from.Before(until) {
		err = errs.E(errs.Invalid, "from must be before until")
	}
	if err == nil {
		err = iam.Outage.Wrap(refusals.StoreRefused(ctx, r.refusals))
	}
	if err != nil {
		return nil, err
	}
	found := map[string]*RefusedConnects{}
	err = r.core.View(ctx, func(tx *store.Tx) error {
		clear(found)
		const q = `SELECT type, cause, CAST(SUM(count) AS BIGINT) FROM refused_connect WHERE org = $1 AND hour >= $2 AND hour <= $3 GROUP BY type, cause`
		err := store.Each(ctx, tx, func(rows *sql.Rows) error {
			var typ, cause string
			var n int64
			if err := rows.Scan(&typ, &cause, &n); err != nil {
				return err
			}
			if found[typ] == nil {
				found[typ] = &RefusedConnects{Type: typ}
			}
			if refusals.RefusalClass(cause) == refusals.RefusedPolicy {
				found[typ].Policy = n
			} else {
				found[typ].Network = n
			}
			return nil
		}, q, org, refusals.HourOf(from), refusals.HourOf(until.Add(-1)))
		return errs.While("count refused connects", err)
	})
	var all []RefusedConnects
	for _, typ := range slices.Sorted(maps.Keys(found)) {
		all = append(all, *found[typ])
	}
	return all, err
}
