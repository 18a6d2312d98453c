package partition

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// HoldsBack reports whether an entry of a consumer's session is from an earlier layout while entries of a later layout
// wait. Other partitions cannot read those entries until this one is acknowledged. e is a View.
func HoldsBack(ctx context.Context, e engine.Engine, id engine.SessionID, offset engine.Offset) (bool, error) {
	v, ok := e.(*view)
	if !ok || v.assumed.Partitions() == 1 {
		return false, nil
	}
	own, err := v.Inspect(ctx, id)
	if err != nil || own.Part == nil {
		return false, err
	}
	written, isOld := markOf(own.Part.Marks, offset)
	if !isOld {
		return false, nil
	}
	parts, err := v.inspectParts(ctx, v.assumed, id)
	return slices.ContainsFunc(parts, func(info engine.SessionInfo) bool {
		if info.First == 0 || info.Part == nil || !info.Part.Waits {
			return false
		}
		newest, isOld := markOf(info.Part.Marks, info.First+engine.Offset(info.Queue.Messages)-1)
		return !isOld || newest.Version > written.Version
	}), err
}
