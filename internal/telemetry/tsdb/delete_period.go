package tsdb

import (
	"context"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// DeletePeriod removes the readings of a channel from one time to before another, and corrects the hourly aggregates.
// It refuses if readings of those hours have expired, because their aggregates cannot be taken apart.
func (s *Store) DeletePeriod(ctx context.Context, id auth.OrgID, name Name, from, to int64) error {
	from, to = clamp(from, to)
	return s.with(ctx, id, func(o *org) error {
		return o.locked(ctx, func() error {
			refs, err := o.source(name.Source)
			i, found := findRef(refs, name.Channel)
			if !found || from == to {
				return err
			}
			// An edit reads what was stored before it began, so the journal's readings get into the blocks in one of their own.
			err = o.edit(pebble.NoSync, func(e *edit) error { return e.rewrite(refs[i].id, (*edit).spill) })
			if err != nil {
				return err
			}
			remove := func(e *edit, _ *page, c *channel) error { return e.removePeriod(c, from, to) }
			return o.edit(pebble.Sync, func(e *edit) error { return e.rewrite(refs[i].id, remove) })
		})
	})
}

// removePeriod is DeletePeriod for a channel whose readings are all in blocks.
func (e *edit) removePeriod(c *channel, from, to int64) error {
	x := e.blocks
	start, end := floor(from, hour), min(floor(to+hour-1, hour), endOfTime)
	var kept []Point // the readings of those hours that are outside the period
	var single, aggregated int64
	err := x.each(raw, start, end, func(points []Point) error {
		single += countOf(points)
		kept = append(kept, between(points, start, from)...)
		kept = append(kept, between(points, to, end)...)
		return nil
	})
	if err != nil {
		return err
	}
	count := func(points []Point) error {
		aggregated += countOf(points)
		return nil
	}
	if err := x.each(hours, start, end, count); err != nil {
		return err
	}
	if err := x.each(days, floor(start, day), end, count); err != nil {
		return err
	}
	if aggregated > single {
		return errs.E(errs.Conflict, "only aggregates are left of a part of this period")
	}
	if c.last.Time >= from && c.last.Time < to {
		if c.last, err = x.lastBefore(from); err != nil {
			return err
		}
	}
	if err := x.removeBetween(e.batch, raw, from, to); err != nil {
		return err
	}
	if err := x.removeBetween(e.batch, hours, start, end); err != nil {
		return err
	}
	x.write(e.batch, hours, foldInto(nil, kept, hour))
	return nil
}

// lastBefore returns the last reading before a time, or the zero Point.
func (x *blocks) lastBefore(at int64) (Point, error) {
	if at == 0 {
		return Point{}, nil
	}
	points, _, err := x.load(raw, instant{milli: at}.previous())
	if n := search(points, at); n > 0 {
		return points[n-1], err
	}
	return Point{}, err
}

// removeBetween removes the points of a tier from one time to before another. No block spans that period afterwards.
func (x *blocks) removeBetween(b *pebble.Batch, t tier, from, to int64) error {
	for ok := x.seek(t, instant{milli: from}); ok && x.start().milli < to; ok = x.it.Next() {
		points, err := x.read(nil, t)
		if err != nil {
			return err
		}
		before := search(points, from)
		if before == len(points) {
			continue
		}
		x.remove(b)
		x.write(b, t, points[:before])
		x.write(b, t, points[search(points, to):])
	}
	return x.it.Error()
}
