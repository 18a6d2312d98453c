package limits

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An organisation's devices are counted again after recountAfter, or later where counting takes long.
const (
	recountAfter  = 10 * time.Second
	recountFactor = 200 // times as long as it took
)

type deviceCount struct {
	devices int64
	expires time.Time
}

// Effective returns the limits that hold for an organisation. It checks no permission.
func (r *Service) Effective(ctx context.Context, org auth.OrgID) (quota.Limits, error) {
	own, err := r.Limits(ctx, org, "")
	if err != nil {
		return quota.Limits{}, err
	}
	grown, err := r.grown(ctx, org)
	return Limits{Org: own, Grown: grown}.Effective(r.base), err
}

// grown returns the defaults that have grown with an organisation's devices, unless the installation sets those limits.
func (r *Service) grown(ctx context.Context, org auth.OrgID) (quota.Limits, error) {
	devices, err := r.countDevices(ctx, org)
	grown := quota.ForDevices(devices)
	for _, l := range quota.All() {
		if r.configured.Get(l) != 0 {
			grown = grown.With(l, 0)
		}
	}
	return grown, err
}

// countDevices returns a recent count. While the database is unavailable, it returns the last count.
func (r *Service) countDevices(ctx context.Context, org auth.OrgID) (int64, error) {
	found, _ := r.counts.Load(org)
	last, known := found.(deviceCount)
	start := time.Now()
	if start.Before(last.expires) {
		return last.devices, nil
	}
	ctx = iam.ForOrg(ctx, org)
	devices, err := store.Read(ctx, r.core, func(tx *store.Tx) (int64, error) {
		return store.Value[int64](ctx, tx, `SELECT COUNT(*) FROM device WHERE org = $1`, org)
	})
	if err != nil && !known {
		return 0, errs.While("count devices", err)
	}
	if err != nil {
		devices = last.devices
	}
	wait := min(max(recountAfter, recountFactor*time.Since(start)), time.Minute)
	r.counts.Store(org, deviceCount{devices, time.Now().Add(wait)})
	return devices, nil
}
