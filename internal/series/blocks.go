package series

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// endOfTime is later than every reading, and leaves the top byte of a key's time for the tier.
const endOfTime = 1 << 48

// blocks reads and rewrites the blocks of one channel. Within a tier they do not overlap.
type blocks struct {
	o       *org
	it      *pebble.Iterator
	channel int64
}

func (x blocks) key(t tier, at int64) []byte {
	return key(x.o.id, keyBlock, x.channel, int64(t)<<56|at)
}

// start returns the time of the first point in the current block.
func (x blocks) start() int64 { return lastNumber(x.it.Key()) & (endOfTime - 1) }

// seek moves to the block where a point at that time belongs, if the tier has any.
func (x blocks) seek(t tier, at int64) bool {
	x.it.SetBounds(x.key(t, 0), x.key(t, endOfTime))
	return x.it.SeekLT(x.key(t, at+1)) || x.it.Error() == nil && x.it.First()
}

func (x blocks) read(t tier) ([]Point, error) {
	b, err := x.o.sealer.Open(nil, x.it.Value(), x.it.Key())
	if err != nil {
		return nil, err
	}
	return decodeBlock(t, b)
}

// each calls fn with the points of a tier from one time to before another, block by block.
func (x blocks) each(t tier, from, to int64, fn func([]Point) error) error {
	if from >= to {
		return nil
	}
	for ok := x.seek(t, from); ok && x.start() < to; ok = x.it.Next() {
		points, err := x.read(t)
		if err != nil {
			return err
		}
		if points = points[search(points, from):search(points, to)]; len(points) > 0 {
			if err := fn(points); err != nil {
				return err
			}
		}
	}
	return x.it.Error()
}

func (x blocks) write(b *pebble.Batch, t tier, points []Point) {
	size := blockPoints
	if t == hours {
		size /= 8 // the last block is rewritten at every flush
	}
	for part := range slices.Chunk(points, size) {
		x.o.set(b, x.key(t, part[0].Time), encodeBlock(t, part))
	}
}

// merge adds sorted points to a tier, and returns those at a new time. Aggregates of
// the same period add up; of two readings at one time the stored one stays.
func (x blocks) merge(b *pebble.Batch, t tier, points []Point) (added []Point, err error) {
	for len(points) > 0 {
		var old []Point
		n := len(points)
		if x.seek(t, points[0].Time) {
			if old, err = x.read(t); err != nil {
				return nil, err
			}
			if points[0].Time < x.start() {
				_ = b.Delete(x.it.Key(), nil)
			}
			if x.it.Next() {
				n = search(points, x.start())
			}
		}
		if err := x.it.Error(); err != nil {
			return nil, err
		}
		merged, fresh := union(old, points[:n], t != raw)
		x.write(b, t, merged)
		if points = points[n:]; added == nil {
			added = fresh
		} else {
			added = append(added, fresh...)
		}
	}
	return added, nil
}

// union merges two sorted lists, and returns also the points of more that are at a new time.
func union(old, more []Point, add bool) (all, fresh []Point) {
	if len(old) == 0 || len(more) == 0 || old[len(old)-1].Time < more[0].Time {
		return append(old, more...), slices.Clip(more)
	}
	all = make([]Point, 0, len(old)+len(more))
	for _, p := range more {
		n := search(old, p.Time+1)
		all, old = append(all, old[:n]...), old[n:]
		if last := len(all) - 1; last < 0 || all[last].Time != p.Time {
			all, fresh = append(all, p), append(fresh, p)
		} else if add {
			all[last].add(p)
		}
	}
	return append(all, old...), fresh
}

// cut removes the points of a tier before a time, and returns them folded by step.
func (x blocks) cut(b *pebble.Batch, t tier, before, step int64) (removed []Point, err error) {
	for ok := x.seek(t, 0); ok && x.start() < before; ok = x.it.Next() {
		points, err := x.read(t)
		if err != nil {
			return nil, err
		}
		n := search(points, before)
		_ = b.Delete(x.it.Key(), nil)
		x.write(b, t, points[n:])
		removed = append(removed, fold(points[:n], step)...)
	}
	return fold(removed, step), x.it.Error()
}

// pending returns the readings in a head, sorted and without repeats, and the time of its last one.
func pending(head []byte, since int64) ([]Point, int64) {
	points := make([]Point, 0, len(head)/4)
	for d := (decoder{b: head}); len(d.b) > 0; {
		p := d.reading(since)
		points, since = append(points, p), p.Time
	}
	if !slices.IsSortedFunc(points, byTime) {
		slices.SortStableFunc(points, byTime)
	}
	return slices.CompactFunc(points, func(a, b Point) bool { return a.Time == b.Time }), since
}
