package sharded

import (
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// gather runs fn for all groups at once. It returns every result and the first error.
func gather[T any](e *Engine, fn func(group int, r *route) (T, error)) ([]T, error) {
	results, failures := make([]T, len(e.routes)), make([]error, len(e.routes))
	var wg sync.WaitGroup
	for group := range e.routes {
		wg.Go(func() { results[group], failures[group] = fn(group, e.routes[group].Load()) })
	}
	wg.Wait()
	for _, err := range failures {
		if err != nil {
			return results, err
		}
	}
	return results, nil
}

// Wills implements engine.Store.
func (e *Engine) Wills(ctx context.Context) iter.Seq2[*engine.Will, error] {
	return func(yield func(*engine.Will, error) bool) {
		for group := range e.routes {
			for w, err := range e.routes[group].Load().Wills(ctx) {
				if !yield(w, err) || w == nil {
					return
				}
			}
		}
	}
}

// StatsIn implements engine.Store. The total of all organisations needs every group.
func (e *Engine) StatsIn(ctx context.Context, partition int, who auth.Principal) (sum engine.Stats, err error) {
	of := func(group int, _ *route) (engine.Stats, error) {
		to, err := e.reach(ctx, group)
		if err != nil {
			return engine.Stats{}, err
		}
		return to.StatsIn(ctx, partition, who)
	}
	if who.Org != "" {
		return of(e.groupOf(engine.PartitionOf(who.Org, partition)), nil)
	}
	all, err := gather(e, of)
	for _, s := range all {
		sum.Add(s)
	}
	return sum, err
}

// QueueOrgs implements engine.Store. It leaves out groups that cannot be reached.
func (e *Engine) QueueOrgs() []engine.PartitionID {
	all, _ := gather(e, func(_ int, r *route) ([]engine.PartitionID, error) { return r.QueueOrgs(), nil })
	return slices.Concat(all...)
}

// Health implements engine.Upkeep. It is nil only if every group is healthy.
func (e *Engine) Health() error {
	_, err := gather(e, func(_ int, r *route) (struct{}, error) { return struct{}{}, r.Health() })
	return err
}

// Synced implements engine.Upkeep. The counts never go down, even if a group moves.
func (e *Engine) Synced() engine.Tally {
	e.counting.Lock()
	defer e.counting.Unlock()
	all, _ := gather(e, func(_ int, r *route) ([2]engine.Tally, error) {
		before := r.synced
		r.synced = r.Synced()
		return [2]engine.Tally{before, r.synced}, nil
	})
	for _, t := range all {
		e.synced.Advance(t[0], t[1])
	}
	return e.synced
}

// Pack implements engine.Upkeep.
func (e *Engine) Pack() {
	for group := range e.routes {
		e.routes[group].Load().Pack()
	}
}
