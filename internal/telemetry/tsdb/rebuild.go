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

// rebuild recovers what channels that lost blocks still have elsewhere: readings from the
// journal, and hourly aggregates from the readings. The caller holds tending and mu.
func (o *org) rebuild(ctx context.Context, ids map[int64]bool) error {
	if len(ids) == 0 {
		return nil
	}
	channels := map[int64]*channel{}
	for _, c := range o.all() {
		if ids[c.id] {
			channels[c.id] = c
		}
	}
	if err := o.mergeJournal(ctx, channels); err != nil {
		return err
	}
	if err := o.rewriteLocked(ctx, slices.Collect(maps.Values(channels)), rebuildHours); err != nil {
		return err
	}
	b := o.s.db.NewBatch()
	_ = b.Delete(key(o.id, keyRebuild), nil) // changes nothing, but syncs the commits before it
	return o.s.commit(b, pebble.Sync)
}

// mergeJournal merges the readings of the journal that were in blocks already into the raw
// blocks again. The later ones are in the channels' heads.
func (o *org) mergeJournal(ctx context.Context, channels map[int64]*channel) (err error) {
	it, err := o.s.db.NewIter(&pebble.IterOptions{LowerBound: key(o.id, keyJournal4), UpperBound: key(o.id, keyJournal+1)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for it.First(); it.Valid(); {
		heads, until := map[*channel][]byte{}, map[*channel]int64{}
		for size := 0; it.Valid() && size < rebuildBatch; it.Next() {
			var d decoder
			d.b, d.err = o.sealer.Open(nil, it.Value(), it.Key())
			size += len(d.b)
			d.storedEntries(kindOfKey(it.Key()), func(e entry) {
				if c := channels[e.channel]; c != nil && lastNumber(it.Key()) <= c.through {
					heads[c] = appendReading(heads[c], until[c], &e.point)
					until[c] = e.point.Time
				}
			})
			if d.err != nil {
				return d.err
			}
		}
		err := o.rewriteLocked(ctx, slices.Collect(maps.Keys(heads)), func(f *frozen, b *pebble.Batch, x *blocks) error {
			_, err := x.merge(b, raw, pending(nil, heads[f.c], 0))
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
func rebuildHours(_ *frozen, b *pebble.Batch, x *blocks) error {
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

// rewriteLocked is rewrite for a caller that holds mu.
func (o *org) rewriteLocked(ctx context.Context, all []*channel, fn rewriter) error {
	for channels := range slices.Chunk(all, tendChunk) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := o.s.needRoom(); err != nil {
			return err
		}
		chunk := make([]*frozen, len(channels))
		for i, c := range channels {
			chunk[i] = o.freeze(c)
		}
		if err := o.rewriteChunk(chunk, fn); err != nil {
			return err
		}
		for _, f := range chunk {
			o.settle(f)
		}
	}
	return nil
}
