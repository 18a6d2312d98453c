package remoteengine

import (
	"context"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// call connects and makes one call.
func call[In, Out any](ctx context.Context, e *Engine, m rpc.Method[request[In], Out], org auth.OrgID, in In) (out Out, err error) {
	l, err := e.connect(ctx)
	if err == nil {
		out, err = m.Call(ctx, l.conn, request[In]{Org: org, Arg: in})
	}
	return out, translate(err)
}

// ask is call for methods that have no context.
func ask[Out any](e *Engine, m rpc.Method[request[none], Out]) (Out, error) {
	ctx, cancel := context.WithTimeout(e.ctx, askTimeout)
	defer cancel()
	return call(ctx, e, m, "", none{})
}

// stream connects and yields the items of one call.
func stream[In, Item any](ctx context.Context, e *Engine, s rpc.Stream[request[In], Item], org auth.OrgID, in In) iter.Seq2[*Item, error] {
	return func(yield func(*Item, error) bool) {
		l, err := e.connect(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		for item, err := range s.Call(ctx, l.conn, request[In]{Org: org, Arg: in}) {
			if err != nil {
				yield(nil, translate(err))
			} else if !yield(&item, nil) {
				return
			}
		}
	}
}

// Publish implements engine.Engine.
func (e *Engine) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	l, err := e.connect(ctx)
	if err != nil {
		tell(done, err)
		return
	}
	l.publish(ctx, request[publication]{Org: m.Org, Arg: publication{Message: *m}}, done)
}

// Retained implements engine.Engine.
func (e *Engine) Retained(ctx context.Context, org auth.OrgID, f topic.Filter) iter.Seq2[*engine.Message, error] {
	return stream(ctx, e, callRetained, org, f)
}

// ListRetained implements engine.RetainedLister.
func (e *Engine) ListRetained(ctx context.Context, org auth.OrgID, f topic.Filter, after string) iter.Seq2[*engine.RetainedInfo, error] {
	return stream(ctx, e, callListRetained, org, listing{f, after})
}

// Inspect implements engine.Inspector.
func (e *Engine) Inspect(ctx context.Context, id engine.SessionID) (engine.SessionInfo, error) {
	return call(ctx, e, callInspect, id.Owner.Org, id)
}

// Subscribers implements engine.Inspector.
func (e *Engine) Subscribers(ctx context.Context, org auth.OrgID, name topic.Name) iter.Seq2[*engine.Subscriber, error] {
	return stream(ctx, e, callSubscribers, org, name)
}

// Wills implements engine.Engine.
func (e *Engine) Wills(ctx context.Context) iter.Seq2[*engine.Will, error] {
	return func(yield func(*engine.Will, error) bool) {
		for w, err := range stream(ctx, e, callWills, "", none{}) {
			if err != nil {
				yield(nil, err)
			} else if !yield(w.Will, w.Error.Err()) {
				return
			}
		}
	}
}

// DropWill implements engine.Engine.
func (e *Engine) DropWill(ctx context.Context, id engine.SessionID) error {
	_, err := call(ctx, e, callDropWill, id.Owner.Org, id)
	return err
}

// Drop implements engine.Engine.
func (e *Engine) Drop(ctx context.Context, owner auth.Principal) error {
	_, err := call(ctx, e, callDrop, owner.Org, owner)
	return err
}

// Stats implements engine.Engine.
func (e *Engine) Stats(ctx context.Context, who auth.Principal) (engine.Stats, error) {
	got, err := call(ctx, e, callStats, who.Org, who)
	got.Stats.Err = got.Health.Err()
	return got.Stats, err
}

// Health implements engine.Upkeep. An engine that cannot be reached is unhealthy.
func (e *Engine) Health() error {
	_, err := ask(e, callHealth)
	return err
}

// Synced implements engine.Upkeep. The counts never go down, even if the engine restarts.
func (e *Engine) Synced() engine.Tally {
	e.counting.Lock() // held during the call: answers out of order would look like a restart
	defer e.counting.Unlock()
	if now, err := ask(e, callSynced); err == nil {
		e.synced.Advance(e.last, now)
		e.last = now
	}
	return e.synced
}

// Pack does nothing: the engine's own process knows when it is quiet.
func (*Engine) Pack() {}

// QueueOrgs implements engine.Queues. It returns nothing if the engine cannot be reached.
func (e *Engine) QueueOrgs() []auth.OrgID {
	orgs, _ := ask(e, callQueueOrgs)
	return orgs
}

// EachQueue implements engine.Queues.
func (e *Engine) EachQueue(ctx context.Context, org auth.OrgID, fn func(engine.Queue)) error {
	for q, err := range stream(ctx, e, callQueues, org, none{}) {
		if err != nil {
			return err
		}
		fn(*q)
	}
	return nil
}

// ClearQueue implements engine.Queues.
func (e *Engine) ClearQueue(ctx context.Context, org auth.OrgID, queue uint64) (int64, error) {
	return call(ctx, e, callClearQueue, org, queue)
}

// DeleteQueue implements engine.Queues.
func (e *Engine) DeleteQueue(ctx context.Context, org auth.OrgID, queue uint64) error {
	_, err := call(ctx, e, callDeleteQueue, org, queue)
	return err
}

// SetDropOldest implements engine.Queues. Sessions created meanwhile keep their own setting.
func (e *Engine) SetDropOldest(ctx context.Context, org auth.OrgID, drops func(engine.Queue) bool) error {
	changes := map[uint64]bool{}
	err := e.EachQueue(ctx, org, func(q engine.Queue) {
		if drop := drops(q); drop != q.DropOldest {
			changes[q.ID] = drop
		}
	})
	if err == nil && len(changes) > 0 {
		_, err = call(ctx, e, callDropOldest, org, changes)
	}
	return err
}

// Requeue implements engine.Keeper.
func (e *Engine) Requeue(ctx context.Context, id engine.SessionID, messages []engine.Message) error {
	_, err := call(ctx, e, callRequeue, id.Owner.Org, requeued{id, messages})
	return err
}

// MarkUnsaved implements engine.Keeper.
func (e *Engine) MarkUnsaved(ctx context.Context, id engine.SessionID, since time.Time) error {
	_, err := call(ctx, e, callMarkUnsaved, id.Owner.Org, unsaved{id, since})
	return err
}
