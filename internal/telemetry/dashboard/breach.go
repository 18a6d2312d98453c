package dashboard

import (
	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// concern orders the levels by how much a plot must show them. Leaving a good range is a breach too.
var concern = map[string]int{Good: -1, Warning: 1, Critical: 2}

// worst returns lowest or highest if that has a worse level than v, and otherwise v.
func (p Panel) worst(v, lowest, highest float64) float64 {
	for _, extreme := range [...]float64{highest, lowest} {
		if concern[p.Level(extreme)] > concern[p.Level(v)] {
			v = extreme
		}
	}
	return v
}

// showBreaches finds the points of a device's line that hide a threshold breach, and replaces each by the breaching reading.
func (c *Content) showBreaches(line *Line) {
	if line.OtherUnit {
		return
	}
	for i := range line.Points {
		p := &line.Points[i]
		if worst := c.worst(p.Mean(), p.Min, p.Max); worst != p.Mean() {
			p.Sum, p.Count = worst, 1
			line.Peaks = true
		}
	}
}

// bounds returns the sum or average of the devices in a step, and its lower and upper bounds. The bounds may be
// too wide: aggregates do not say whether the devices had their extremes at the same time.
func (t *total) bounds(how string) (value, lowest, highest float64) {
	share := 1.0
	if how == Mean {
		share = float64(t.count)
	}
	return figure.Tidy(t.sum / share), figure.Tidy(t.sumOfLowest / share), figure.Tidy(t.sumOfHighest / share)
}

// showCombinedBreaches is showBreaches for a sum or an average. Where the line may have breached a threshold,
// it reads that time again in shorter steps, and adds a note if even those are inconclusive.
func (l *loader) showCombinedBreaches(ctx context.Context, c *Content, line *Line, past *combinedSeries) error {
	if c.Kind != KindSeries || line.OtherUnit || line.combine != Sum && line.combine != Mean {
		return nil
	}
	doubtful := map[int]*tsdb.Point{}
	from, to := never, int64(0)
	for i := range line.Points {
		step := past.Index(line.Points[i].Time)
		if value, lowest, highest := past.totals[step].bounds(line.combine); c.worst(value, lowest, highest) != value {
			doubtful[step] = &line.Points[i]
			from, to = min(from, past.Edges[step]), past.Edges[step+1]
		}
	}
	if len(doubtful) == 0 {
		return nil
	}
	closer, err := l.closerPast(ctx, c, *line, Period{From: time.UnixMilli(from).In(l.period.zone()), To: time.UnixMilli(to)})
	if err != nil {
		return err
	}
	closer = cmp.Or(closer, past)
	each := func(fn func(shown *tsdb.Point, value, lowest, highest float64)) {
		for i := range closer.totals {
			if shown := doubtful[past.Index(closer.Edges[i])]; shown != nil && closer.reported[i] {
				value, lowest, highest := closer.totals[i].bounds(line.combine)
				fn(shown, value, lowest, highest)
			}
		}
	}
	each(func(shown *tsdb.Point, value, _, _ float64) {
		shown.Min, shown.Max = min(shown.Min, value), max(shown.Max, value)
	})
	c.showBreaches(line)
	each(func(shown *tsdb.Point, _, lowest, highest float64) {
		if c.worst(shown.Mean(), lowest, highest) != shown.Mean() {
			c.notePast("%s may have passed a threshold between its points; zoom in to see", line.Label())
		}
	})
	return nil
}

// closerPast reads a part of a line's period in the shortest steps that are affordable, if those are shorter than its own.
func (l *loader) closerPast(ctx context.Context, c *Content, line Line, p Period) (_ *combinedSeries, err error) {
	length := p.shortestStep(line.combined.devices)
	if length >= line.Steps.Length {
		return nil, nil
	}
	line.Steps, err = p.steps(length)
	if err != nil {
		return nil, err
	}
	return l.combinedPast(ctx, c, &line)
}
