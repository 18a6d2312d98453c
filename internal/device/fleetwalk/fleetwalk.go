// Package fleetwalk visits the selected devices of a fleet in batches, on behalf of an account whose rights may change meanwhile.
// Bulk jobs, broadcasts and automations use it.
//
// A walk holds no list of devices. It pages by key, in the order of type and ID, so its whole state is a cursor and a Baseline.
// The caller gets the Baseline from Begin or CountAndBegin, stores those two, and repeats these steps:
//
//  1. Look up the account's present rights, and build a Walk with them.
//  2. Call Next with the stored cursor.
//  3. Act on the batch, and store its cursor. This is the commit point. After a crash or a failed commit, go back to step 1.
//
// After the last batch, the caller reports the Shortfall: single devices can leave a limited account's groups without an error.
//
// These invariants hold:
//
//   - The cursor only moves forward. A device that is selected throughout is in exactly one committed batch, and no device is in two.
//     So an action that commits with the cursor happens exactly once. Any other action may be repeated for one batch.
//   - A device is judged when its turn comes. One that is added ahead of the cursor is visited, and one behind it is not.
//   - A batch has only devices that the account reaches at that time.
//   - The loss of a group is an error. Without the Baseline, it would look like the end of the fleet.
//   - The cost of a step depends on the batch size, and not on the size of the fleet.
//
// For example, this is a walk in batches of two through a group with the devices a, c, e, g and i:
//
//	cursor  batch  then
//	none    a c    The batch commits. Somebody deletes a and e, and adds b and f.
//	c       f g    The server crashes before the commit.
//	c       f g    The batch commits. The account loses the group.
//	g              Next reports the loss. Neither b nor i is visited.
package fleetwalk

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxPages is how many pages Next reads in search of a selected device. Skipping empty pages saves the caller's commits.
const maxPages = 20

// A Walk describes the devices to visit. Build a new one for each step, so that it has the present rights.
type Walk struct {
	DB       store.Viewer
	Reach    devices.Reach // the devices on which the account may act now
	Selector selector.Selector
	Baseline Baseline // from Begin
	Size     int      // the most devices in a batch
}

// Next returns the batch after a cursor. The first cursor is the zero name. A batch can be empty although more follow.
func (w Walk) Next(ctx context.Context, after records.DeviceName) (devices.Batch, error) {
	// The check and the batch share a snapshot, so no loss can fall between them.
	return store.Read(ctx, w.DB, func(tx *store.Tx) (devices.Batch, error) {
		if err := w.Baseline.Check(ctx, tx, w.Reach); err != nil {
			return devices.Batch{}, err
		}
		selection, err := w.Reach.Select(ctx, tx, w.Selector)
		if err != nil {
			return devices.Batch{}, err
		}
		batch := devices.Batch{Cursor: after}
		for range maxPages {
			batch, err = selection.Next(ctx, tx, batch.Cursor, w.Size)
			if err != nil || batch.Done || len(batch.Devices) > 0 {
				break
			}
		}
		return batch, err
	})
}

// First joins the first batches, until it has at least n devices or all of them.
func (w Walk) First(ctx context.Context, n int) (devices.Batch, error) {
	var first devices.Batch
	for !first.Done && len(first.Devices) < n {
		next, err := w.Next(ctx, first.Cursor)
		if err != nil {
			return devices.Batch{}, err
		}
		next.Devices = append(first.Devices, next.Devices...)
		first = next
	}
	return first, nil
}

// Selection returns the devices of w for reading them all at once. It does not check the Baseline.
func (w Walk) Selection(ctx context.Context) (devices.Selection, error) {
	return store.Read(ctx, w.DB, func(tx *store.Tx) (devices.Selection, error) {
		return w.Reach.Select(ctx, tx, w.Selector)
	})
}

// A Baseline records the rights with which a walk began. It is stored as JSON.
// The zero value, which work from earlier releases has, never reports a loss.
type Baseline struct {
	// All says that the walk is not confined to groups, by either its selector or its account.
	All bool `json:"all,omitempty"`
	// Groups has the groups that the walk depends on. Their times of creation distinguish them from later groups of the same name.
	Groups map[string]int64 `json:"groups,omitempty"`
	// Where has the condition of the selected group, by its ID. Another condition could add devices that nobody has counted.
	Where map[string]string `json:"where,omitempty"`
	// Devices is how many devices a limited account has selected. It is 0 for other accounts, and if it is not known.
	Devices int64 `json:"devices,omitempty"`
}

// Begin returns the Baseline of a new walk through count devices. Pass 0 if they were not counted.
func (w Walk) Begin(ctx context.Context, count int64) (Baseline, error) {
	selected := w.Selector.Group
	b := Baseline{All: !w.Reach.Limited() && selected == "", Groups: map[string]int64{}}
	if w.Reach.Limited() {
		b.Devices = count
	}
	groups := w.Reach.Groups()
	if selected != "" {
		groups = []string{selected}
	}
	for _, id := range groups {
		created, where, err := readGroup(ctx, w.DB, w.Reach, id)
		if err != nil {
			return Baseline{}, err
		}
		b.Groups[id] = created
		if id == selected && where != "" {
			b.Where = map[string]string{id: where}
		}
	}
	return b, nil
}

// CountAndBegin is Begin for a caller that has not counted the devices. Only those of a limited account need to be counted.
func (w Walk) CountAndBegin(ctx context.Context) (Baseline, error) {
	if !w.Reach.Limited() {
		return w.Begin(ctx, 0)
	}
	selection, err := w.Selection(ctx)
	if err != nil {
		return Baseline{}, err
	}
	count, err := selection.Count(ctx, w.DB)
	if err != nil {
		return Baseline{}, err
	}
	return w.Begin(ctx, int64(count))
}

// readGroup returns a group's time of creation in microseconds, or 0 if it is deleted, and its condition.
func readGroup(ctx context.Context, from store.Viewer, reach devices.Reach, id string) (int64, string, error) {
	g, err := store.Read(ctx, from, func(tx *store.Tx) (records.Group, error) { return records.ReadGroup(ctx, tx, reach.Org(), id) })
	if errs.CodeOf(err) == errs.NotFound || g.State == records.GroupDeleting {
		return 0, "", nil
	}
	return g.Created.UnixMicro(), g.Where, err
}

// Check returns why the walk must stop, if it has lost a group. Next calls it. A caller that reads a batch
// in another way must call it after that read, so that no loss falls between the check and the last batch.
func (b Baseline) Check(ctx context.Context, from store.Viewer, now devices.Reach) error {
	if b.All && now.Limited() {
		return errs.E(errs.Denied, "the account that began it has been limited to groups since")
	}
	for _, id := range slices.Sorted(maps.Keys(b.Groups)) {
		created, where, err := readGroup(ctx, from, now, id)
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

// Shortfall returns why a walk that has ended after count devices is incomplete, or "" if it is complete.
func (b Baseline) Shortfall(count int64) string {
	if count >= b.Devices {
		return ""
	}
	return fmt.Sprintf("%d of its %d devices left the groups of the account that began it, or were changed or deleted, before their turn",
		b.Devices-count, b.Devices)
}
