package orgs

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// insertHomeType gives a new home the type under which its Hemtjänst devices are registered.
func insertHomeType(ctx context.Context, tx *store.Tx, o records.Org) error {
	const q = `INSERT INTO device_type (org, id, class, description, created_at, mapping) VALUES ($1, $2, $3, '', $4, $5)`
	_, err := tx.ExecContext(ctx, q, o.ID, mapping.Hemtjanst, records.ClassDevice, o.Created.UnixMicro(), records.MappingText(mapping.OfHome(o.ID)))
	return errs.While("create the type of a home's devices", err)
}
