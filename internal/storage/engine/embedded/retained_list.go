package embedded

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// ListRetained implements engine.Store.
func (e *Engine) ListRetained(ctx context.Context, id engine.PartitionID, f topic.Filter, after string) iter.Seq2[*engine.RetainedInfo, error] {
	return func(yield func(*engine.RetainedInfo, error) bool) {
		err := e.listRetained(ctx, id, f, after, func(m *engine.Message) error {
			if !yield(new(m.Info()), nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// listRetained merges the messages that are not committed yet into the stored ones.
func (e *Engine) listRetained(ctx context.Context, id engine.PartitionID, f topic.Filter, after string, visit func(*engine.Message) error) error {
	o, err := e.org(id)
	if err != nil {
		return err
	}
	done, err := e.read()
	if err != nil {
		return err
	}
	defer done()
	pending := o.pendingRetained(f)
	if len(pending) > 0 {
		if err := e.awaitReplicated(ctx); err != nil {
			return err
		}
	}
	now := e.now()
	var fresh []*engine.Message
	for name, m := range pending {
		if name > after && len(m.Payload) > 0 && !expired(m.Expires, now) {
			fresh = append(fresh, m)
		}
	}
	slices.SortFunc(fresh, func(a, b *engine.Message) int { return strings.Compare(a.Topic.String(), b.Topic.String()) })

	err = o.walkRetainedAfter(ctx, f, after, pending, millis(now), func(_ sealedRecord, stored *engine.Message) error {
		for len(fresh) > 0 && fresh[0].Topic.String() < stored.Topic.String() {
			if err := visit(fresh[0]); err != nil {
				return err
			}
			fresh = fresh[1:]
		}
		return visit(stored)
	})
	if err != nil {
		return err
	}
	for _, m := range fresh {
		if err := visit(m); err != nil {
			return err
		}
	}
	return nil
}
