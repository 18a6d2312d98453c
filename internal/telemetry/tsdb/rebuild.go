package tsdb

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// rebuildBatch is how many bytes of the journal are merged into blocks at a time.
const rebuildBatch = 1 << 20

// rebuild recovers data of channels that lost blocks from other places: readings from the
// journal, and hourly aggregates from the readings. The caller holds tending.
func (o *org) rebuild(ctx context.Context, ids map[int64]bool) error {
	if len(ids) == 0 {
		return nil
	}
	through := map[int64]int64{}
	err := o.walk(ctx, "", func(_ *pebble.Iterator, p *page, _ *head) error {
		for i := range p.channels {
			if c := &p.channels[i]; ids[c.id] {
				through[c.id] = c.through
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := o.mergeJournal(ctx, through); err != nil {
		return err
	}
	if err := o.rewrite(ctx, slices.Sorted(maps.Keys(through)), rebuildHours); err != nil {
		return err
	}
	b := o.s.db.NewBatch()
	_ = b.Delete(key(o.id, keyRebuild), nil) // changes nothing, but syncs the commits before it
	return o.s.commit(b, pebble.Sync)
}

// mergeJournal merges the readings of the journal that were in blocks already into the raw
// blocks again. The later ones are in the channels' heads.
func (o *org) mergeJournal(ctx context.Context, through map[int64]int64) (err error) {
	it, err := o.s.db.NewIter(&pebble.IterOptions{LowerBound: key(o.id, keyJournal4), UpperBound: key(o.id, keyJournal+1)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for it.First(); it.Valid(); {
		if err := o.s.needRoom(); err != nil {
			return err
		}
		found := map[int64][]Point{}
		for size := 0; it.Valid() && size < rebuildBatch; it.Next() {
			var d decoder
			d.b, d.err = o.sealer.Open(nil, it.Value(), it.Key())
			size += len(d.b)
			d.storedEntries(kindOfKey(it.Key()), func(e entry) {
				if lastNumber(it.Key()) <= through[e.channel] {
					found[e.channel] = append(found[e.channel], e.point)
				}
			})
			if d.err != nil {
				return d.err
			}
		}
		err := o.rewrite(ctx, slices.Sorted(maps.Keys(found)), func(e *edit, _ *page, c *channel) error {
			_, err := e.blocks.merge(e.batch, raw, inOrder(found[c.id]))
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// rebuildHours computes the hourly aggregates from the readings and the minutes. A stored
// aggregate stays unless the computed one stands for more readings.
func rebuildHours(e *edit, _ *page, c *channel) error {
	b, x := e.batch, e.blocks
	if err := c.findLast(x); err != nil {
		return err
	}
	var computed []Point
	for _, t := range [...]tier{minutes, raw} {
		err := x.each(t, 0, endOfTime, func(points []Point) error {
			computed = append(computed, fold(points, hour)...)
			return nil
		})
		if err != nil {
			return err
		}
	}
	for i := range computed {
		computed[i].Trace = nil // an hour gets it when its minutes expire
	}
	slices.SortStableFunc(computed, byTime)
	stored, err := x.cut(b, hours, endOfTime, hour)
	if err != nil {
		return err
	}
	all := slices.Concat(stored, fold(computed, hour))
	slices.SortStableFunc(all, func(p, q Point) int { return cmp.Or(byTime(p, q), cmp.Compare(q.Count, p.Count)) })
	x.write(b, hours, slices.CompactFunc(all, func(p, q Point) bool { return p.Time == q.Time }))
	return nil
}
