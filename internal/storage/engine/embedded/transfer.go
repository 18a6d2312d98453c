package embedded

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// This file moves records between partitions. Sealed messages move as they are, because their seal names no partition.

// transferStep is how many records are handled before the loop goes on with other organisations. Each step waits for a commit.
const transferStep = 4096

// whilePaused runs fn in the loop, if the partition is paused for that version of the layout.
func (e *Engine) whilePaused(ctx context.Context, id engine.PartitionID, version uint64, fn func(*loop, *org) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return e.inOrg(context.WithoutCancel(ctx), id, func(l *loop, o *org) error { // fn must not outlive the call
		layout := o.layout.Load()
		if !layout.Paused || layout.Version != version || o.importing.Load() {
			return engine.LayoutError()
		}
		return fn(l, o)
	})
}

// eachMisplaced calls fn for the wills and retained messages that belong to another partition.
func (o *org) eachMisplaced(ctx context.Context, fn func(to int, k parsedKey, value []byte) error) error {
	done, err := o.e.read()
	if err != nil {
		return err
	}
	defer done()
	layout := o.layout.Load()
	visit := func(k parsedKey, value []byte) error {
		to := layout.Of(string(k.rest))
		if k.kind != keyRetained {
			id, err := parseWillID(k)
			if err != nil {
				return err
			}
			to = layout.Home(id)
		}
		if to == o.partition {
			return nil
		}
		return fn(to, k, value)
	}
	for _, kind := range [...]byte{keyWill, keyClosed, keyRetained} {
		if err := eachIn(ctx, o.e.db, orgKey(nil, kind, o.id), visit); err != nil {
			return err
		}
	}
	return nil
}

// eachPaused calls visit in the loop for each session of a paused partition. After each step, it calls between outside the loop.
func (o *org) eachPaused(ctx context.Context, version uint64, visit func(*loop, *session), between func() error) error {
	var all []*session
	err := o.e.whilePaused(ctx, o.id, version, func(*loop, *org) error {
		all = slices.Collect(maps.Values(o.numbered))
		return nil
	})
	if err != nil {
		return err
	}
	// The store inserts records fastest in the order of their keys.
	slices.SortFunc(all, func(a, b *session) int { return cmp.Compare(a.number, b.number) })
	for some := range slices.Chunk(all, transferStep) {
		err := o.e.whilePaused(ctx, o.id, version, func(l *loop, _ *org) error {
			for _, s := range some {
				if !s.gone {
					visit(l, s)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := between(); err != nil {
			return err
		}
	}
	return nil
}

// Transfers implements engine.Partitions.
func (e *Engine) Transfers(ctx context.Context, id engine.PartitionID, version uint64) iter.Seq2[*engine.Transfer, error] {
	return func(yield func(*engine.Transfer, error) bool) {
		o, err := e.org(id)
		if err == nil {
			err = o.yieldTransfers(ctx, version, yield)
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

func (o *org) yieldTransfers(ctx context.Context, version uint64, yield func(*engine.Transfer, error) bool) error {
	o.awaitPublishers(ctx)
	var found []engine.Transfer
	flush := func() error {
		for _, t := range found {
			if !yield(&t, nil) {
				return errStopped
			}
		}
		found = found[:0]
		return nil
	}
	err := o.eachPaused(ctx, version, func(_ *loop, s *session) { found = s.appendTransfers(found) }, flush)
	if err != nil {
		return err
	}
	return o.eachMisplaced(ctx, func(to int, k parsedKey, value []byte) error {
		key := append(orgKey(nil, k.kind, engine.PartitionOf(o.name, to)), k.rest...)
		found = append(found, engine.Transfer{To: to, Key: key, Value: bytes.Clone(value)})
		return flush()
	})
}

// Accept implements engine.Partitions.
func (e *Engine) Accept(ctx context.Context, id engine.PartitionID, version uint64, transfers []engine.Transfer) error {
	o, err := e.org(id)
	if err != nil {
		return err
	}
	if err := e.Health(); err != nil {
		return err
	}
	o.awaitPublishers(ctx) // a transfer marks the end of its session's queue
	return o.applyTransfers(ctx, version, transfers)
}

// Prune implements engine.Partitions.
func (e *Engine) Prune(ctx context.Context, id engine.PartitionID, version uint64) error {
	o, err := e.org(id)
	if err != nil {
		return err
	}
	if err := o.eachPaused(ctx, version, (*loop).pruneSession, ctx.Err); err != nil {
		return err
	}
	var deletions []engine.Transfer
	err = o.eachMisplaced(ctx, func(_ int, k parsedKey, _ []byte) error {
		deletions = append(deletions, engine.Transfer{Key: bytes.Clone(k.whole)})
		if len(deletions) < transferStep {
			return nil
		}
		some := deletions
		deletions = nil
		return o.applyTransfers(ctx, version, some)
	})
	if err != nil {
		return err
	}
	return o.applyTransfers(ctx, version, deletions)
}

// applyTransfers stores records in one commit, or deletes those that have no value.
func (o *org) applyTransfers(ctx context.Context, version uint64, transfers []engine.Transfer) error {
	var slots []usedSlot
	defer func() {
		for _, s := range slots {
			o.leave(s.topic, s.slot)
		}
	}()
	steps := make([]func(*loop) error, len(transfers))
	for i, t := range transfers {
		k, err := parseKey(t.Key)
		switch {
		case len(t.Key) == 0:
			steps[i] = func(l *loop) error { return l.acceptSession(o, t) }
		case err != nil, k.org != o.id:
			return fmt.Errorf("%w: it is not of this partition", errRecord)
		case k.kind == keyRetained:
			s, err := o.enter(ctx, string(k.rest), nil)
			if err != nil {
				return err
			}
			slots = append(slots, usedSlot{o, string(k.rest), s})
			steps[i] = func(l *loop) error { return l.transferRetained(o, s, k, t.Value) }
		default:
			steps[i] = func(l *loop) error { return l.transferWill(o, k, t.Value) }
		}
	}
	return o.e.whilePaused(ctx, o.id, version, func(l *loop, _ *org) error {
		for _, step := range steps {
			if err := step(l); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *loop) transferRetained(o *org, s *slot, k parsedKey, value []byte) error {
	if len(value) == 0 {
		l.building.delete(k.whole)
		l.storeRetained(o, s, 0, 0)
		return nil
	}
	r, err := parseSealed(value)
	if err != nil {
		return err
	}
	size := retainedSize(string(k.rest), r.sealed)
	o.retained.Lock()
	o.retained.grow(s, max(size, s.reserved))
	o.retained.Unlock()
	l.skipNumbers(r.message)
	l.storeRetained(o, s, size, r.expires)
	l.building.set(k.whole, value)
	l.index(r.expires, k.whole)
	return nil
}

func (l *loop) transferWill(o *org, k parsedKey, value []byte) error {
	id, err := parseWillID(k)
	if err != nil {
		return err
	}
	if len(value) == 0 {
		l.dropWill(o, id)
		return nil
	}
	l.building.set(k.whole, value)
	if k.kind == keyClosed {
		return l.loadClosed(k, value)
	}
	if _, known := o.wills[id]; !known {
		o.wills[id] = will{}
	}
	return nil
}
