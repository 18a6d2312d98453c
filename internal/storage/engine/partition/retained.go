package partition

import (
	"context"
	"iter"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Retained implements engine.Engine.
func (e *Engine) Retained(ctx context.Context, org auth.OrgID, f topic.Filter) iter.Seq2[*engine.Message, error] {
	read := func(id engine.PartitionID) iter.Seq2[*engine.Message, error] { return e.Store.Retained(ctx, id, f) }
	return gather(ctx, e, org, f, read, func(m *engine.Message) string { return m.Topic.String() })
}

// ListRetained implements engine.RetainedLister.
func (e *Engine) ListRetained(ctx context.Context, org auth.OrgID, f topic.Filter, after string) iter.Seq2[*engine.RetainedInfo, error] {
	read := func(id engine.PartitionID) iter.Seq2[*engine.RetainedInfo, error] {
		return e.Store.ListRetained(ctx, id, f, after)
	}
	return gather(ctx, e, org, f, read, func(m *engine.RetainedInfo) string { return m.Topic.String() })
}

// gather yields what read finds in the partitions that match a filter.
func gather[T any](ctx context.Context, e *Engine, org auth.OrgID, f topic.Filter,
	read func(engine.PartitionID) iter.Seq2[*T, error], topicOf func(*T) string,
) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		layout, err := e.layoutNear(ctx, org, func(l engine.Layout) int { return l.Matching(f).First() })
		if layout.Paused && layout.Grown() { // the caller may be a client, which stays connected
			layout, err = e.awaitLayout(ctx, org, layout)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		matching := layout.Matching(f)
		var sources []iter.Seq2[*T, error]
		for partition := range matching.Each {
			sources = append(sources, read(engine.PartitionOf(org, partition)))
		}
		for item, err := range merge(sources, topicOf) {
			if !yield(item, err) || err != nil {
				return
			}
		}
		if err := e.unchanged(ctx, org, layout, matching.First()); err != nil {
			yield(nil, err)
		}
	}
}

// merge yields the items of all sources, sorted if each source is. It opens them all before the
// first item, so that nothing which is published after that is among them.
func merge[T any](sources []iter.Seq2[*T, error], key func(*T) string) iter.Seq2[*T, error] {
	if len(sources) == 1 {
		return sources[0]
	}
	return func(yield func(*T, error) bool) {
		heads := make([]*T, len(sources)) // nil: the source has ended
		nexts := make([]func() (*T, error, bool), len(sources))
		var err error
		for i := 0; i < len(sources) && err == nil; i++ {
			var stop func()
			nexts[i], stop = iter.Pull2(sources[i])
			defer stop()
			heads[i], err, _ = nexts[i]()
		}
		for err == nil {
			least := 0
			for i, head := range heads {
				if heads[least] == nil || head != nil && key(head) < key(heads[least]) {
					least = i
				}
			}
			if heads[least] == nil || !yield(heads[least], nil) {
				return
			}
			heads[least], err, _ = nexts[least]()
		}
		yield(nil, err)
	}
}
