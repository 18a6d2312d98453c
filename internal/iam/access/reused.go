package access

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// reusedIDs returns auth.Spec.Reused for h. Whoever is not limited could see the deleted devices too.
func reusedIDs(ctx context.Context, tx *store.Tx, org auth.OrgID, h rbac.Holder) (map[string]int64, error) {
	if !h.Limited {
		return nil, nil
	}
	return records.ReusedAfter(ctx, tx, org, 0)
}

// Predates reports whether a message that arrived at a time is from a deleted device, which is not
// in the set even if the present one with its TYPE:ID is.
func (s DeviceSet) Predates(name string, arrived time.Time) bool {
	reused, found := s.reused[name]
	return found && arrived.UnixMilli() < reused
}
