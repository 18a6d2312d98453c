package node

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// forgetLimitEvents is a devices.SetAside. It forgets the limit events that name a device which is erased, or whose id is reused.
func (n *Node) forgetLimitEvents(_ context.Context, tx *store.Tx, org auth.OrgID, name string, t records.Tombstone) error {
	if name != t.Source {
		return nil
	}
	suffix := ":" + string(org) + ":" + t.Source
	tx.OnCommit(func() {
		n.limitLog.ForgetMatching(string(org), func(e *quota.Event) bool {
			return strings.HasSuffix(e.Principal, suffix) || strings.HasSuffix(e.FullOwner, suffix)
		})
	})
	return nil
}

// forgetLimitEventsOnHandover is forgetLimitEvents as a devices.HandoverHook.
func (n *Node) forgetLimitEventsOnHandover(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	return "", n.forgetLimitEvents(ctx, tx, org, h.Source, records.Tombstone{Source: h.Source})
}
