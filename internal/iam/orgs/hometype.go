package orgs

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ensureHomeType creates the type of Hemtjänst's devices, unless a type has its preset.
func ensureHomeType(ctx context.Context, tx *store.Tx, o records.Org, now time.Time) error {
	topics, err := records.ReadTopics(ctx, tx, o.ID)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(topics.Mapped(), func(typ string) bool { return topics.PresetOf(typ) == mapping.Hemtjanst }) {
		return nil
	}
	const q = `INSERT INTO device_type (org, id, class, description, created_at, mapping) VALUES ($1, $2, $3, '', $4, $5)`
	_, err = tx.ExecContext(ctx, q, o.ID, mapping.Hemtjanst, records.ClassDevice, now.UnixMicro(), records.MappingText(mapping.OfHome(o.ID)))
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "hemtjanst: a type of that name exists; give it the preset hemtjanst, or delete it")
	}
	return errs.While("create the type of a home's devices", err)
}
