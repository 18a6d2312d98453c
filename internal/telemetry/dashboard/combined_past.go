package dashboard

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A combinedSeries has the total of a fleet in each step. A device counts with its last earlier value
// until it is silent, so that a sum does not dip between its reports.
type combinedSeries struct {
	shares []stepShares
	sampler
	totals   []total
	reported []bool // some device has a reading in the step

	earlierUnits unitNotes
}

// weighedInFleet is roughly how many readings are read, over all devices of a line, for their time-weighted averages.
const weighedInFleet = 2_000_000

// A pastKey tells apart the series of one fleet.
type pastKey struct {
	from, to int64
	step     time.Duration
	perStep  string
	weighted bool
}

func (l *loader) fillCombinedPast(ctx context.Context, c *Content, line *Line) error {
	f := line.combined
	past, err := l.combinedPast(ctx, c, line)
	if past == nil {
		return err
	}
	var fewest int
	line.Points, fewest = past.result(line.combine)
	line.MaxGap = maxGap(line.Points, line.Steps.Length.Milliseconds())
	if fewest < f.devices && line.combine == Sum && c.Kind == KindSeries && line.perStep != Sum {
		c.notePast("at times the sum lacks up to %s of %s devices, which were silent", grouped(f.devices-fewest), grouped(f.devices))
	}
	c.noteEstimated(line, past.estimated)
	line.approximate = past.approximate
	if line.combine != Count {
		past.earlierUnits.explain(c, "", l.period.zone())
	}
	return l.showCombinedBreaches(ctx, c, line, past)
}

// combinedPast reads the period for all devices of a line. If it returns nil, it adds a note that says why. Panels share the result.
func (l *loader) combinedPast(ctx context.Context, c *Content, line *Line) (*combinedSeries, error) {
	f, steps := line.combined, line.Steps
	r := tsdb.Range{Channel: f.channel, From: steps.from(), To: steps.to(), Grid: line.choosePoints(c.Panel, f.onChange)}
	key := pastKey{r.From, r.To, steps.Length, line.perStep, line.weighted}
	if known, ok := f.pasts[key]; ok {
		return known, nil
	}
	s := &combinedSeries{
		sampler:  sampler{Steps: steps, perStep: line.perStep, weighted: line.weighted, until: l.until()},
		totals:   make([]total, steps.count()),
		reported: make([]bool, steps.count()),
		shares:   make([]stepShares, steps.count()),
	}
	step := r.Grid.Step
	if line.weighted { // then months are read whole
		step = steps.Length.Milliseconds()
	}
	done, err := l.readPast(ctx, c, f, func(ctx context.Context) error {
		return l.scanFleet(ctx, line, r, func(name tsdb.Name, points []tsdb.Point) error {
			var silence int64
			if s.perStep != Sum {
				silence = f.silenceOf(name, points, step)
			}
			s.each(points, silence, f.conversion(f.units.Of(name.Source)), s.add)
			s.earlierUnits.addAfter(f.changes, name.Source, s.earliest)
			return nil
		})
	})
	if !done {
		return nil, err
	}
	if f.pasts == nil {
		f.pasts = map[pastKey]*combinedSeries{}
	}
	f.pasts[key] = s
	return s, nil
}

// scanFleet reads a range for all devices of a line. Time-weighted averages depend on the reporting interval
// that a type states, so they need one scan for each different interval.
func (l *loader) scanFleet(ctx context.Context, line *Line, r tsdb.Range, fn func(tsdb.Name, []tsdb.Point) error) error {
	f := line.combined
	if !line.weighted || len(f.silences) == 0 {
		return f.fleet.Scan(ctx, r, fn)
	}
	var detail int64
	if f.devices < hourlyFrom {
		detail = min(history.WeighedReadings, weighedInFleet/int64(f.devices))
	}
	for i, silence := range f.silences {
		part := r
		part.Grid = l.weighed(line, r.Grid, silence, detail)
		if len(f.silences) > 1 {
			part.Wants = func(source string) bool {
				own := statedSilence(f.units.MeaningOf(source))
				return max(slices.Index(f.silences, own), 0) == i // a device that was not counted goes with the first
			}
		}
		if err := f.fleet.Scan(ctx, part, fn); err != nil {
			return err
		}
	}
	return nil
}

// silenceOf returns after how long a device is silent, by its type or else by its points.
func (f *fleetChannel) silenceOf(name tsdb.Name, points []tsdb.Point, step int64) int64 {
	if stated := statedSilence(f.units.MeaningOf(name.Source)); stated > 0 {
		return stated
	}
	return silenceOf(points, step)
}

func (s *combinedSeries) add(step int, p *tsdb.Point, reported bool) {
	s.totals[step].add(p)
	s.reported[step] = s.reported[step] || reported
	x := &s.shares[step]
	x.sum, x.all, x.widest, x.partial = x.sum+p.Mean()*s.share, x.all+s.share, max(x.widest, s.share), x.partial || s.share < 1
}

// stepShares weights the devices' averages by the share of a step in which each has reported, for example up to a hand-over.
type stepShares struct {
	sum, all, widest float64
	partial          bool
}

// correct changes the sum or the mean of all devices, if some have only a part of the step. Time without any device is left out.
func (x stepShares) correct(p tsdb.Point, how string) tsdb.Point {
	if !x.partial || how != Sum && how != Mean {
		return p
	}
	value := x.sum / x.widest
	if how == Mean {
		value = x.sum / x.all
	}
	p.Sum, p.Min, p.Max = value, value, value
	return p
}

// result returns the points, and the smallest number of devices in any point. After a device has gone silent, the line continues
// only with a new reading. So an outage of all devices shows as a gap, and not as a sum that falls device by device.
func (s *combinedSeries) result(how string) (points []tsdb.Point, fewest int) {
	fewest = math.MaxInt
	previous := s.totals[0].count
	for i := range s.totals {
		t := &s.totals[i]
		if s.reported[i] || t.count > 0 && t.count == previous {
			points = append(points, s.shares[i].correct(t.point(how, s.Edges[i]), how))
			previous, fewest = t.count, min(fewest, t.count)
		}
	}
	return points, fewest
}
