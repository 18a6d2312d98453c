package history

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// MaxPoints bounds the answer to one query.
const MaxPoints = 50_000

// Query returns the readings of a period or, with a step, their aggregates. Steps
// follow the clocks of a zone, as in tsdb.Grid, or with "" count from 1970 in UTC.
func (c Channel) Query(ctx context.Context, from, to time.Time, step time.Duration, zone string) (all []tsdb.Point, err error) {
	if !from.Before(to) || step != 0 && step < time.Millisecond {
		return nil, errs.E(errs.Invalid, "the period must start before it ends, and a step must be at least 1ms")
	}
	add := func(points []tsdb.Point) error {
		if all = append(all, points...); len(all) > MaxPoints {
			return ErrTooManyPoints()
		}
		return ctx.Err()
	}
	err = c.Read(ctx, func(v tsdb.View) error {
		if step == 0 {
			return v.Readings(from.UnixMilli(), to.UnixMilli(), add)
		}
		points, err := v.Aggregate(from.UnixMilli(), to.UnixMilli(), tsdb.Grid{Step: step.Milliseconds(), Zone: zone}, MaxPoints)
		if err != nil {
			return err
		}
		return add(points)
	})
	return all, err
}

// Aggregate is tsdb.View.Aggregate, for a caller whose grid and period make at most MaxPoints.
func (c Channel) Aggregate(ctx context.Context, from, to int64, grid tsdb.Grid) ([]tsdb.Point, error) {
	return c.AggregateUpTo(ctx, from, to, grid, MaxPoints)
}

// AggregateUpTo is tsdb.View.Aggregate.
func (c Channel) AggregateUpTo(ctx context.Context, from, to int64, grid tsdb.Grid, limit int) (all []tsdb.Point, err error) {
	failures := Fleet{r: c.r, few: []tsdb.Name{{Source: c.Source, Channel: formula.FailureChannel(c.Channel)}}}
	if grid, err = failures.withOutages(ctx, tsdb.Range{Channel: c.Channel, From: from, To: to, Grid: grid}, c.Source); err != nil {
		return nil, err
	}
	err = c.Read(ctx, func(v tsdb.View) (err error) {
		all, err = v.Aggregate(from, to, grid, limit)
		return err
	})
	return all, err
}

// LastOfSteps returns the last number of each step, at the start of the step.
func (c Channel) LastOfSteps(ctx context.Context, from, to time.Time, step time.Duration) ([]tsdb.Point, error) {
	grid := tsdb.Grid{Step: step.Milliseconds(), Latest: true, Traced: true}
	all, err := c.Aggregate(ctx, from.UnixMilli(), to.UnixMilli(), grid)
	for i := range all {
		all[i].Time -= all[i].Time % grid.Step
	}
	return all, err
}

// Last returns the latest reading, or nil if only aggregates are left.
func (c Channel) Last(ctx context.Context) (last *tsdb.Point, err error) {
	err = c.Read(ctx, func(v tsdb.View) error {
		p, ok, err := v.Last()
		if ok {
			last = &p
		}
		return err
	})
	return last, err
}

// ErrTooManyPoints returns the error for an answer beyond MaxPoints.
func ErrTooManyPoints() error {
	return errs.E(errs.Invalid, "the answer has more than %d points; choose a larger step or a shorter period, or export the readings", MaxPoints)
}

// Meaning returns what the type of the channel's device states about it, or nil. Do not modify it.
func (c Channel) Meaning(ctx context.Context) (*reading.Meaning, error) {
	all, err := c.r.s.Meanings(ctx, c.r.org)
	device, isDevice := c.Owner().Device()
	if err != nil || !isDevice {
		return nil, err
	}
	return all[device.Type].Of(c.Channel), nil
}

// MeaningsOf returns what each type states about a channel, if it states anything. It is for planning a query, and must not be shown.
func (r *Reader) MeaningsOf(ctx context.Context, channel string) (map[string]*reading.Meaning, error) {
	all, err := r.s.Meanings(ctx, r.org)
	byType := map[string]*reading.Meaning{}
	for typ, meanings := range all {
		if m := meanings.Of(channel); m != nil {
			byType[typ] = m
		}
	}
	return byType, err
}

// Display is Reader.Displays for one channel.
func (c Channel) Display(ctx context.Context) (Display, error) {
	all, err := c.r.Displays(ctx, c)
	return all[c.Name], err
}
