package erasure

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// eraseRows erases the rows that neither a foreign key nor a devices.SetAside has removed, as the resources declare them.
func eraseRows(ctx context.Context, tx *store.Tx, org auth.OrgID, t records.Tombstone) error {
	typ, id, _ := strings.Cut(t.Source, ":")
	device := resource.ErasedDevice{Org: org, Type: typ, ID: id, Until: math.MaxInt64}
	if t.Reused != 0 {
		device.Until = t.Reused * 1000
	}
	for _, rows := range catalog.DeviceRows {
		if rows.Erase == nil {
			continue
		}
		if err := rows.Erase(ctx, tx, device); err != nil {
			return fmt.Errorf("erase from %s: %w", rows.Table, err)
		}
	}
	return nil
}
