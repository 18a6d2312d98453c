package series

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/auth"
)

// tendChunk is how many channels are rewritten in one commit.
const tendChunk = 128

// A Retention says for how many days each resolution is kept. A coarser one is
// kept at least as long as a finer one.
type Retention struct{ Raw, Minutes, Hours, Days int64 }

// A frozen channel is a channel with its head as it was when a flush began.
type frozen struct {
	*channel
	part []byte
}

func (o *org) freeze() (all []frozen, lastID int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, source := range o.sources {
		for _, c := range source {
			all = append(all, frozen{c, c.head})
		}
	}
	slices.SortFunc(all, func(a, b frozen) int { return cmp.Compare(a.id, b.id) })
	return all, o.lastID
}

// rewrite lets fn change the blocks of each channel. Appends go on meanwhile.
// The commits are not synced: the journal still has what they add.
func (o *org) rewrite(ctx context.Context, all []frozen, fn func(*pebble.Batch, blocks, frozen) error, committed func([]frozen)) error {
	for chunk := range slices.Chunk(all, tendChunk) {
		it, err := o.s.db.NewIter(nil)
		if err != nil {
			return err
		}
		b := o.s.db.NewBatch()
		for _, c := range chunk {
			err = cmp.Or(err, fn(b, blocks{o, it, c.id}, c))
		}
		if err := errors.Join(err, it.Close(), ctx.Err()); err != nil {
			return err
		}
		if err := o.s.commit(b, pebble.NoSync); err != nil {
			return err
		}
		committed(chunk)
	}
	return nil
}

// Flush moves an organisation's readings from the journal into blocks.
func (s *Store) Flush(ctx context.Context, id auth.OrgID) error {
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		return o.flush(ctx)
	})
}

func (o *org) flush(ctx context.Context) error {
	if o.unflushed.Load() == 0 {
		return nil
	}
	if err := o.s.needRoom(); err != nil {
		return err
	}
	all, last := o.freeze()
	all = slices.DeleteFunc(all, func(c frozen) bool { return len(c.part) == 0 })
	var ends []int64
	err := o.rewrite(ctx, all, func(b *pebble.Batch, x blocks, c frozen) error {
		points, end := pending(c.part, c.since)
		ends = append(ends, end)
		added, err := x.merge(b, raw, points)
		if err == nil {
			_, err = x.merge(b, hours, fold(added, hour))
		}
		return err
	}, func(chunk []frozen) {
		o.mu.Lock()
		defer o.mu.Unlock()
		for i, c := range chunk {
			c.head, c.since = bytes.Clone(c.head[len(c.part):]), ends[i]
			o.account(-len(c.part))
		}
		clear(chunk)
		ends = ends[:0]
	})
	if err != nil {
		return err
	}
	b := o.s.db.NewBatch()
	return errors.Join(b.DeleteRange(key(o.id, keyJournal), key(o.id, keyJournal, last+1), nil), o.s.commit(b, pebble.Sync))
}

// Expire flushes an organisation, then applies its retention in whole days.
func (s *Store) Expire(ctx context.Context, id auth.OrgID, keep Retention, now time.Time) error {
	before := func(days int64) int64 { return floor(now.UnixMilli(), day) - days*day }
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		// A reading that is folded while the journal still has it would count twice after a crash.
		if err := o.flush(ctx); err != nil {
			return err
		}
		err := o.locked(func() error {
			b := s.db.NewBatch()
			if horizon := before(keep.Minutes); horizon > o.horizon {
				o.horizon = horizon
				o.set(b, key(id, keyHorizon), binary.AppendVarint(nil, horizon))
			}
			return s.commit(b, pebble.NoSync)
		})
		all, _ := o.freeze()
		for _, step := range []struct {
			from, into  tier
			days, width int64
		}{{raw, minutes, keep.Raw, minute}, {minutes, 0, keep.Minutes, day}, {hours, days, keep.Hours, day}, {days, 0, keep.Days, day}} {
			if err != nil {
				break
			}
			err = o.rewrite(ctx, all, func(b *pebble.Batch, x blocks, _ frozen) error {
				removed, err := x.cut(b, step.from, before(step.days), step.width)
				if err == nil && step.into != 0 {
					_, err = x.merge(b, step.into, removed)
				}
				return err
			}, func([]frozen) {})
		}
		return err
	})
}
