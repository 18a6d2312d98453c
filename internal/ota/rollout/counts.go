package rollout

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// addCount changes the number of r's devices in a state. All code that adds, moves or deletes a device calls it.
func addCount(ctx context.Context, tx *store.Tx, r Rollout, state string, n int64) error {
	if n == 0 {
		return nil
	}
	const q = `INSERT INTO rollout_count (org, rollout, state, total) VALUES ($1, $2, $3, $4)
		ON CONFLICT (org, rollout, state) DO UPDATE SET total = rollout_count.total + excluded.total`
	return store.Exec(ctx, tx, q, r.org, r.ID, state, n)
}

func moveCount(ctx context.Context, tx *store.Tx, r Rollout, from, to string, n int64) error {
	if from == to {
		return nil
	}
	if err := addCount(ctx, tx, r, from, -n); err != nil {
		return err
	}
	return addCount(ctx, tx, r, to, n)
}

// A dependent takes deleted devices out of the counts, and notices changes of groups.
type dependent struct{ changes *deviceChanges }

// DeletingDevice implements devices.Dependent.
func (dependent) DeletingDevice(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName) error {
	type part struct{ rollout, state string }
	const q = `DELETE FROM rollout_device WHERE org = $1 AND type = $2 AND device = $3 RETURNING rollout, state`
	parts, err := store.Collect(ctx, tx, func(p *part) []any { return []any{&p.rollout, &p.state} }, q, org, d.Type, d.ID)
	if err != nil {
		return err
	}
	for _, p := range parts {
		if err := addCount(ctx, tx, Rollout{org: org, ID: p.rollout}, p.state, -1); err != nil {
			return err
		}
	}
	return nil
}

// ChangingGroup implements devices.Dependent. Only a rollout with Plan.Keep follows its groups.
func (d dependent) ChangingGroup(_ context.Context, tx *store.Tx, org auth.OrgID, _ string, _, _ []records.DeviceName) error {
	tx.OnCommit(func() { d.changes.OrgChanged(org) })
	return nil
}
