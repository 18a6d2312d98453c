package desired

import (
	"context"
	"math"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// handOver is a devices.HandoverHook. It deletes the device's own state and its named shadows, which have the former customer's
// settings. Defaults apply as before, and no version decreases.
func handOver(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	d := records.SplitName(h.Source)
	const ofDevice = ` WHERE org = $1 AND type = $2 AND device = $3`
	const measure = `SELECT COALESCE((SELECT LENGTH(body) FROM state_document` + ofDevice + `), 0)
		+ (SELECT COALESCE(SUM(LENGTH(body)), 0)` + fromShadows + `)`
	size, err := store.Value[int](ctx, tx, measure, org, d.Type, d.ID)
	if err != nil || size == 0 {
		return "", errs.While("read a device's state", err)
	}
	for _, statement := range []string{
		// With that type_version, its defaults count as new.
		`UPDATE state_document SET body = NULL, version = version + 1, type_version = -1, caught_up = TRUE` + ofDevice,
		// Deleted shadows share the row without a name.
		`INSERT INTO state_shadow (org, type, device, name, version) SELECT org, type, device, '', MAX(version) + 1` + fromShadows + `
			GROUP BY org, type, device ON CONFLICT (org, type, device, name) DO UPDATE SET version = excluded.version`,
		`DELETE` + fromShadows + ` AND name <> ''`,
	} {
		if err := store.Exec(ctx, tx, statement, org, d.Type, d.ID); err != nil {
			return "", errs.While("delete a device's state", err)
		}
	}
	tx.AnnounceDevice(string(org), d.Type, d.ID)
	return "Its own desired and reported state is deleted. The defaults of its type and its groups apply.", addBytes(ctx, tx, org, -size, math.MaxInt64)
}
