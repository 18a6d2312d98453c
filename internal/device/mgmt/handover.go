package mgmt

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// requestedSince is the condition that the request of a row of management_target was made at the time $5 or later.
const requestedSince = `EXISTS (SELECT 1 FROM management_request m WHERE m.org = $1 AND m.id = management_target.request AND m.created_at >= $5)`

// HandOver is a devices.HandoverHook. It deletes the device's location and its error codes, which date from the former customer.
func HandOver(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	d := records.SplitName(h.Source)
	var deleted int64
	for _, table := range []string{"device_location", "device_error_code"} {
		n, err := store.Affected(ctx, tx, `DELETE FROM `+table+` WHERE org = $1 AND type = $2 AND device = $3`, org, d.Type, d.ID)
		if err != nil {
			return "", errs.While("delete from "+table, err)
		}
		deleted += n
	}
	if deleted == 0 {
		return "", nil
	}
	return "Its location and its error codes are deleted.", nil
}
