package access

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// reusedIDs returns auth.Spec.Reused for the holder h, who reaches the named devices. The number of those
// devices bounds how many tombstones it reads. A holder without limits could see the deleted devices too.
func reusedIDs(ctx context.Context, tx *store.Tx, org auth.OrgID, h rbac.Holder, names nameset.Union) (map[string]int64, error) {
	if !h.Limited {
		return nil, nil
	}
	// Most organisations have reused few ids, and one query finds them all.
	all, err := records.ReadTombstones(ctx, tx, `AND reused_at > 0 LIMIT $2`, org, names.MaxLen()+1)
	if err != nil {
		return nil, err
	}
	if len(all) > names.MaxLen() {
		all, err = tombstonesOf(ctx, tx, org, slices.Collect(names.All()))
		if err != nil {
			return nil, err
		}
	}
	reused := map[string]int64{}
	for _, t := range all {
		if t.Reused != 0 && t.Covers(0) {
			reused[t.Source] = max(reused[t.Source], t.Reused)
		}
	}
	return reused, nil
}

func tombstonesOf(ctx context.Context, tx *store.Tx, org auth.OrgID, names []string) (all []records.Tombstone, err error) {
	for some := range slices.Chunk(names, 200) {
		q := iam.Statement{Args: []any{org}}
		var list []string
		for _, name := range some {
			list = append(list, q.Arg(name))
		}
		found, err := records.ReadTombstones(ctx, tx, `AND source IN (`+strings.Join(list, ", ")+`)`, q.Args...)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// Predates reports whether a message that arrived at the given time is from a deleted device. A deleted device
// is not in the set, even if the present device with the same TYPE:ID is.
func (s DeviceSet) Predates(name string, arrived time.Time) bool {
	reused, found := s.reused[name]
	return found && arrived.UnixMilli() < reused
}
