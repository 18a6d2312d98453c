package partition

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// ApplyRules implements engine.Queues.
func (e *Engine) ApplyRules(ctx context.Context, org auth.OrgID, rules engine.SessionRules) error {
	layout, err := e.layout(ctx, org)
	if err != nil {
		return err
	}
	for partition := range layout.Partitions() {
		if err := e.Store.ApplyRules(ctx, engine.PartitionOf(org, partition), rules); err != nil {
			return err
		}
	}
	return e.unchanged(ctx, org, layout, 0)
}

// DeleteOffline implements engine.Queues. EachQueue names a session by its home, and only the home knows
// whether the client is back. So only the home is deleted here, and it ends the other parts.
func (e *Engine) DeleteOffline(ctx context.Context, org auth.OrgID, queues []uint64, since time.Time) ([]uint64, error) {
	layout, err := e.layout(ctx, org)
	if err != nil {
		return nil, err
	}
	byPartition := map[int][]uint64{}
	for _, queue := range queues {
		partition := engine.QueuePartition(queue)
		byPartition[partition] = append(byPartition[partition], queue)
	}
	var deleted []uint64
	for partition := range layout.Partitions() {
		if len(byPartition[partition]) == 0 {
			continue
		}
		ended, err := e.Store.DeleteOffline(ctx, engine.PartitionOf(org, partition), byPartition[partition], since)
		deleted = append(deleted, ended...)
		if err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}
