package sharded

import (
	"context"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A snapshot has one part for each group.
type snapshot []engine.StoreSnapshot

// Snapshot implements engine.Store. It needs every group.
func (e *Engine) Snapshot() (engine.StoreSnapshot, func() bool, error) {
	// Connect first, so that no engine is paused while another is being dialled.
	engines, err := gather(e, func(group int, _ *route) (engine.Store, error) { return e.reach(context.Background(), group) })
	if err != nil {
		return nil, nil, err
	}
	parts := make(snapshot, len(engines))
	resumes, err := gather(e, func(group int, _ *route) (resume func() bool, err error) {
		parts[group], resume, err = engines[group].Snapshot()
		return resume, err
	})
	resume := func() bool {
		inTime, _ := gather(e, func(group int, _ *route) (bool, error) { return resumes[group] != nil && resumes[group](), nil })
		return !slices.Contains(inTime, false)
	}
	if err != nil {
		resume()
		return nil, nil, errors.Join(err, parts.Close())
	}
	return parts, resume, nil
}

func (s snapshot) Export(ctx context.Context, id engine.PartitionID) engine.Records {
	return s[GroupOf(id, len(s))].Export(ctx, id)
}

func (s snapshot) Outline(ctx context.Context, id engine.PartitionID) engine.Records {
	return s[GroupOf(id, len(s))].Outline(ctx, id)
}

func (s snapshot) Check(ctx context.Context, id engine.PartitionID) (queued, retained int64, err error) {
	return s[GroupOf(id, len(s))].Check(ctx, id)
}

func (s snapshot) Close() (err error) {
	for _, part := range s {
		if part != nil {
			err = errors.Join(err, part.Close())
		}
	}
	return err
}
