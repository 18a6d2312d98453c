package devices

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Baseline records the rights with which a job or a broadcast began. At each step, these walk the devices that
// their maker reaches at that moment, so without a Baseline the loss of a group would look like the end of the
// fleet. It is stored as JSON. Work from earlier releases has the zero value, which never reports a loss.
type Baseline struct {
	// All says that the work is on all devices, which its maker reached.
	All bool `json:"all,omitempty"`
	// Groups has the groups that the work depends on. Each has its creation time, to distinguish it from a later group of the same name.
	Groups map[string]int64 `json:"groups,omitempty"`
	// Where is the condition of the chosen group, by the group's id. A changed condition could include devices that nobody has counted.
	Where map[string]string `json:"where,omitempty"`
	// Devices is how many a limited maker has chosen. It is 0 for other makers, and if it is not known.
	Devices int64 `json:"devices,omitempty"`
}

// Baseline returns the Baseline for work on count devices of a group. If group is "", the work is on all devices that x reaches.
func (x Reach) Baseline(ctx context.Context, from store.Viewer, group string, count int64) (Baseline, error) {
	b := Baseline{All: !x.limited && group == "", Groups: map[string]int64{}}
	if x.limited {
		b.Devices = count
	}
	groups := x.groups
	if group != "" {
		groups = []string{group}
	}
	for _, id := range groups {
		created, where, err := x.groupCreated(ctx, from, id)
		if err != nil {
			return Baseline{}, err
		}
		b.Groups[id] = created
		if id == group && where != "" {
			b.Where = map[string]string{id: where}
		}
	}
	return b, nil
}

// groupCreated returns when a group was created, in microseconds, or 0 if it is deleted; and its condition.
func (x Reach) groupCreated(ctx context.Context, from store.Viewer, id string) (int64, string, error) {
	g, err := store.Read(ctx, from, func(tx *store.Tx) (records.Group, error) { return records.ReadGroup(ctx, tx, x.org, id) })
	if errs.CodeOf(err) == errs.NotFound || g.State == records.GroupDeleting {
		return 0, "", nil
	}
	return g.Created.UnixMicro(), g.Where, err
}

// Check says why the work must stop, if its maker has lost some of its reach. Call it after reading
// a batch of devices, so that no loss falls between the check and the last batch.
func (b Baseline) Check(ctx context.Context, from store.Viewer, now Reach) error {
	if b.All && now.limited {
		return errs.E(errs.Denied, "the account that began it has been limited to groups since")
	}
	for _, id := range slices.Sorted(maps.Keys(b.Groups)) {
		created, where, err := now.groupCreated(ctx, from, id)
		switch {
		case err != nil:
			return err
		case created != b.Groups[id]:
			return errs.E(errs.Denied, "the group %q was deleted midway", id)
		case b.Where[id] != "" && b.Where[id] != where:
			return errs.E(errs.Denied, "the condition of the group %q was changed midway", id)
		case !now.CoversGroup(id):
			return errs.E(errs.Denied, "the account that began it has lost the group %q", id)
		}
	}
	return nil
}

// Shortfall says why work that has ended after count devices is not complete, or returns "".
func (b Baseline) Shortfall(count int64) string {
	if count >= b.Devices {
		return ""
	}
	return fmt.Sprintf("%d of its %d devices left the groups of the account that began it, or were changed or deleted, before their turn",
		b.Devices-count, b.Devices)
}
