package tsdb

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Retention says for how many days each resolution is kept. A coarser one is
// kept at least as long as a finer one.
type Retention struct{ Raw, Minutes, Hours, Days int64 }

// cutoffs are the times before which each tier's points expire.
type cutoffs [days + 1]int64

// expirySteps say what becomes of the points that expire, in this order. With no tier to go into, they are dropped.
var expirySteps = [...]struct {
	from, into tier
	width      int64
}{{raw, minutes, minute}, {minutes, hours, hour}, {hours, days, day}, {days, 0, day}}

// Expire flushes an organisation, then applies its retention in whole days.
func (s *Store) Expire(ctx context.Context, id auth.OrgID, keep Retention, now time.Time) error {
	before := cutoffs{raw: keep.Raw, minutes: keep.Minutes, hours: keep.Hours, days: keep.Days}
	for t, kept := range before {
		before[t] = floor(now.UnixMilli(), day) - kept*day
	}
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		if err := o.flush(ctx); err != nil {
			return err
		}
		if err := o.advanceHorizon(before[minutes]); err != nil {
			return err
		}
		return o.expire(ctx, before)
	})
}

func (o *org) advanceHorizon(horizon int64) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if horizon <= o.horizon {
		return nil
	}
	o.horizon = horizon
	b := o.s.db.NewBatch()
	o.set(b, key(o.id, keyHorizon), binary.AppendVarint(nil, horizon))
	return o.s.commit(b, pebble.NoSync)
}

func (o *org) expire(ctx context.Context, before cutoffs) error {
	due, err := o.expiring(before)
	if err != nil || len(due) == 0 {
		return err
	}
	o.mu.Lock()
	channels := slices.DeleteFunc(o.all(), func(c *channel) bool { return !due[c.id] })
	o.mu.Unlock()
	for _, step := range expirySteps {
		err := o.rewrite(ctx, channels, func(_ *frozen, b *pebble.Batch, x *blocks) error {
			removed, err := x.cut(b, step.from, before[step.from], step.width)
			if err != nil || step.into == 0 {
				return err
			}
			if step.into == hours {
				removed, err = x.tracesForHours(removed)
				if err != nil {
					return err
				}
			}
			_, err = x.merge(b, step.into, removed)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// expiring returns the channels that have points to expire. It looks only at the key of each tier's first block.
func (o *org) expiring(before cutoffs) (map[int64]bool, error) {
	it, err := o.s.db.NewIter(&pebble.IterOptions{LowerBound: key(o.id, keyBlock), UpperBound: key(o.id, keyBlock+1)})
	if err != nil {
		return nil, err
	}
	due := map[int64]bool{}
	for ok := it.First(); ok; {
		channel, t, start := parseBlockKey(o.id, it.Key())
		if t <= days && start.milli < before[t] {
			due[channel] = true
		}
		ok = it.SeekGE(endOfTier(tierOf(o.id, it.Key())))
	}
	return due, it.Close()
}
