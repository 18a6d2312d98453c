package sharded

import (
	"context"
	"iter"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Layout implements engine.Partitions.
func (e *Engine) Layout(ctx context.Context, id engine.PartitionID) (engine.Layout, error) {
	to, err := e.reach(ctx, e.groupOf(id))
	if err != nil {
		return engine.Layout{}, err
	}
	return to.Layout(ctx, id)
}

// SetLayout implements engine.Partitions.
func (e *Engine) SetLayout(ctx context.Context, id engine.PartitionID, l engine.Layout) (engine.Layout, error) {
	to, err := e.reach(ctx, e.groupOf(id))
	if err != nil {
		return engine.Layout{}, err
	}
	return to.SetLayout(ctx, id, l)
}

// Transfers implements engine.Partitions.
func (e *Engine) Transfers(ctx context.Context, id engine.PartitionID, version uint64) iter.Seq2[*engine.Transfer, error] {
	return readFrom(ctx, e, id, func(to engine.Store) iter.Seq2[*engine.Transfer, error] { return to.Transfers(ctx, id, version) })
}

// Accept implements engine.Partitions.
func (e *Engine) Accept(ctx context.Context, id engine.PartitionID, version uint64, transfers []engine.Transfer) error {
	return e.with(ctx, id, func(to engine.Store) error { return to.Accept(ctx, id, version, transfers) })
}

// Prune implements engine.Partitions.
func (e *Engine) Prune(ctx context.Context, id engine.PartitionID, version uint64) error {
	return e.with(ctx, id, func(to engine.Store) error { return to.Prune(ctx, id, version) })
}

// ChangePart implements engine.Partitions.
func (e *Engine) ChangePart(ctx context.Context, c engine.PartChange) error {
	return e.with(ctx, c.ID.PartitionID(), func(to engine.Store) error { return to.ChangePart(ctx, c) })
}

// PartState implements engine.Partitions.
func (e *Engine) PartState(ctx context.Context, id engine.SessionID) (engine.PartState, error) {
	to, err := e.reach(ctx, e.groupOf(id.PartitionID()))
	if err != nil {
		return engine.PartState{}, err
	}
	return to.PartState(ctx, id)
}

// Loads implements engine.Partitions.
func (e *Engine) Loads(ctx context.Context) ([]engine.Load, error) {
	all, err := gather(e, func(_ int, r *route) ([]engine.Load, error) { return r.Loads(ctx) })
	return slices.Concat(all...), err
}
