package sharded

import (
	"context"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// with runs fn on the engine of org.
func (e *Engine) with(ctx context.Context, org auth.OrgID, fn func(engine.Managed) error) error {
	to, err := e.reach(ctx, e.groupOf(org))
	if err != nil {
		return err
	}
	return fn(to)
}

// readFrom is with for a sequence. It reaches the engine when the loop starts.
func readFrom[T any](ctx context.Context, e *Engine, org auth.OrgID, read func(engine.Managed) iter.Seq2[*T, error]) iter.Seq2[*T, error] {
	return func(yield func(*T, error) bool) {
		to, err := e.reach(ctx, e.groupOf(org))
		if err != nil {
			yield(nil, err)
			return
		}
		read(to)(yield)
	}
}

// Claim implements engine.Engine.
func (e *Engine) Claim(ctx context.Context, c engine.Claim) (engine.Claimed, error) {
	to, err := e.reach(ctx, e.groupOf(c.ID.PartitionID()))
	if err != nil {
		return engine.Claimed{}, err
	}
	return to.Claim(ctx, c)
}

// Publish implements engine.Engine.
func (e *Engine) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	if to, err := e.reach(ctx, e.groupOf(m.PartitionID())); err == nil {
		to.Publish(ctx, m, done)
	} else if done != nil {
		done(err)
	}
}

// Retained implements engine.Engine.
func (e *Engine) Retained(ctx context.Context, org auth.OrgID, f topic.Filter) iter.Seq2[*engine.Message, error] {
	return readFrom(ctx, e, org, func(to engine.Managed) iter.Seq2[*engine.Message, error] { return to.Retained(ctx, org, f) })
}

// ListRetained implements engine.RetainedLister.
func (e *Engine) ListRetained(ctx context.Context, org auth.OrgID, f topic.Filter, after string) iter.Seq2[*engine.RetainedInfo, error] {
	return readFrom(ctx, e, org, func(to engine.Managed) iter.Seq2[*engine.RetainedInfo, error] {
		return to.ListRetained(ctx, org, f, after)
	})
}

// Limit implements engine.Engine. Limits do not follow a group to its next engine.
func (e *Engine) Limit(org auth.OrgID, l quota.Limits) {
	for group := range e.routes { // any may have a partition
		e.routes[group].Load().Limit(org, l)
	}
}

// ClearQueue implements engine.Queues.
func (e *Engine) ClearQueue(ctx context.Context, org auth.OrgID, queue uint64) (int64, error) {
	to, err := e.reach(ctx, e.groupOf(org))
	if err != nil {
		return 0, err
	}
	return to.ClearQueue(ctx, org, queue)
}

// DropWill implements engine.Engine.
func (e *Engine) DropWill(ctx context.Context, id engine.SessionID) error {
	return e.with(ctx, id.PartitionID(), func(to engine.Managed) error { return to.DropWill(ctx, id) })
}

// Drop implements engine.Engine.
func (e *Engine) Drop(ctx context.Context, owner auth.Principal) error {
	return e.with(ctx, owner.Org, func(to engine.Managed) error { return to.Drop(ctx, owner) })
}

// EachQueue implements engine.Queues.
func (e *Engine) EachQueue(ctx context.Context, org auth.OrgID, fn func(engine.Queue)) error {
	return e.with(ctx, org, func(to engine.Managed) error { return to.EachQueue(ctx, org, fn) })
}

// DeleteQueue implements engine.Queues.
func (e *Engine) DeleteQueue(ctx context.Context, org auth.OrgID, queue uint64) error {
	return e.with(ctx, org, func(to engine.Managed) error { return to.DeleteQueue(ctx, org, queue) })
}

// ApplyRules implements engine.Queues.
func (e *Engine) ApplyRules(ctx context.Context, org auth.OrgID, rules engine.SessionRules) error {
	return e.with(ctx, org, func(to engine.Managed) error { return to.ApplyRules(ctx, org, rules) })
}

// DeleteOffline implements engine.Queues.
func (e *Engine) DeleteOffline(ctx context.Context, org auth.OrgID, queues []uint64, since time.Time) ([]uint64, error) {
	to, err := e.reach(ctx, e.groupOf(org))
	if err != nil {
		return nil, err
	}
	return to.DeleteOffline(ctx, org, queues, since)
}

// SetDropOldest implements engine.Queues.
func (e *Engine) SetDropOldest(ctx context.Context, org auth.OrgID, drops func(engine.Queue) bool) error {
	return e.with(ctx, org, func(to engine.Managed) error { return to.SetDropOldest(ctx, org, drops) })
}

// Import implements engine.Backups.
func (e *Engine) Import(ctx context.Context, org auth.OrgID, records engine.Records, before func() error) error {
	return e.with(ctx, org, func(to engine.Managed) error { return to.Import(ctx, org, records, before) })
}

// Requeue implements engine.Keeper.
func (e *Engine) Requeue(ctx context.Context, id engine.SessionID, messages []engine.Message) error {
	return e.with(ctx, id.PartitionID(), func(to engine.Managed) error { return to.Requeue(ctx, id, messages) })
}

// MarkUnsaved implements engine.Keeper.
func (e *Engine) MarkUnsaved(ctx context.Context, id engine.SessionID, since time.Time) error {
	return e.with(ctx, id.PartitionID(), func(to engine.Managed) error { return to.MarkUnsaved(ctx, id, since) })
}

// Inspect implements engine.Inspector.
func (e *Engine) Inspect(ctx context.Context, id engine.SessionID) (engine.SessionInfo, error) {
	to, err := e.reach(ctx, e.groupOf(id.PartitionID()))
	if err != nil {
		return engine.SessionInfo{}, err
	}
	return to.Inspect(ctx, id)
}

// Subscribers implements engine.Inspector.
func (e *Engine) Subscribers(ctx context.Context, org auth.OrgID, name topic.Name) iter.Seq2[*engine.Subscriber, error] {
	return readFrom(ctx, e, org, func(to engine.Managed) iter.Seq2[*engine.Subscriber, error] { return to.Subscribers(ctx, org, name) })
}
