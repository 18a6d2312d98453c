package twin

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// HandOver is a devices.HandoverHook. It deletes the states that the former customer's events have made.
func HandOver(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	d := records.SplitName(h.Source)
	n, err := store.Affected(ctx, tx, `DELETE FROM twin_state WHERE org = $1 AND type = $2 AND device = $3`, org, d.Type, d.ID)
	if err != nil || n == 0 {
		return "", errs.While("delete a device's states", err)
	}
	return "The states of its logical interfaces begin anew.", nil
}
