package dashboard

import (
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/unit"

	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	defaultRanked = 10
	// hourlyFrom is from how many devices on a plot of a day or more reads only the hourly aggregates.
	hourlyFrom = 10_000
	// plotTime is how long one Load may read the past of sources with more than MaxDevices.
	plotTime = 10 * time.Second
)

// A fleetChannel is one channel of all devices of a source.
type fleetChannel struct {
	*summary
	fleet     history.Fleet
	channel   string
	units     *history.ChannelUnits
	target    string                   // the unit that its numbers are converted to; "": they are as they were stored
	converted map[string]*fleetChannel // the same devices, by target
	isLarge   bool                     // the source has more than MaxDevices
	past      *combinedSeries          // once it is read
	guessed   bool                     // some of past is estimated
}

// fleetChannelOf reads the latest values of a source, of which found has the first devices. Panels share the result.
func (l *loader) fleetChannelOf(ctx context.Context, source PanelSource, found []history.Source) (*fleetChannel, error) {
	source.Label, source.Combine, source.Limit = "", "", 0
	if f, ok := l.fleets[source]; ok {
		return f, nil
	}
	fleet, err := l.fleetOf(ctx, source, found)
	if err != nil {
		return nil, err
	}
	f := &fleetChannel{fleet: fleet, channel: source.Channel, converted: map[string]*fleetChannel{}, isLarge: len(found) > MaxDevices}
	f.units, err = l.caller.reader.UnitsOf(ctx, source.Channel)
	if err != nil {
		return nil, err
	}
	f.summary, err = f.summarise(ctx)
	if err != nil {
		return nil, err
	}
	l.fleets[source] = f
	return f, nil
}

func (f *fleetChannel) conversion(own string) (c unit.Conversion) {
	if f.target != "" {
		c, _ = unit.Between(own, f.target)
	}
	return c
}

// inOneUnit returns f with all numbers in the unit that a panel shows them in. If they do not convert, it notes that and returns nil.
func (f *fleetChannel) inOneUnit(ctx context.Context, c *Content, units *unitChoice) (*fleetChannel, error) {
	first := f.units.Of(f.first.Source)
	target := units.target(f.channel, first)
	changes := false
	for _, own := range slices.Sorted(maps.Keys(f.ownUnits)) {
		conversion, ok := unit.Between(cmp.Or(own, c.Unit), target)
		if !ok {
			c.note("%s is %s on some devices and %s on others, which cannot be combined; set the unit on their types, or choose one type",
				reading.QuoteChannel(f.channel), inUnit(first), inUnit(own))
			return nil, nil
		}
		changes = changes || conversion.Changes()
	}
	if !changes {
		return f, nil
	}
	if known, ok := f.converted[target]; ok {
		return known, nil
	}
	converted := &fleetChannel{fleet: f.fleet, channel: f.channel, units: f.units, target: target, isLarge: f.isLarge}
	latest, err := converted.summarise(ctx)
	if err != nil {
		return nil, err
	}
	converted.summary = latest
	f.converted[target] = converted
	return converted, nil
}

func (l *loader) fleetOf(ctx context.Context, source PanelSource, found []history.Source) (history.Fleet, error) {
	if len(found) > MaxDevices {
		return l.caller.reader.DevicesOf(ctx, l.caller.selection(source))
	}
	return l.caller.reader.FleetOf(ctx, found)
}

// combinedLines returns one line for all devices of a source, or those of the devices that it ranks first.
func (l *loader) combinedLines(ctx context.Context, c *Content, source PanelSource, units *unitChoice) ([]Line, error) {
	found, err := l.firstSources(ctx, c, source)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	f, err := l.fleetChannelOf(ctx, source, found)
	if err != nil {
		return nil, err
	}
	first, ok := f.fleet.Channel(f.first)
	if f.devices == 0 || !ok {
		c.note("no readings of %s yet", reading.QuoteChannel(source.Channel))
		return nil, nil
	}
	if source.Combine != Count {
		f, err = f.inOneUnit(ctx, c, units)
		if f == nil {
			return nil, err
		}
	}
	if !source.Ranks() {
		origin := combineWords[source.Combine] + " of " + f.coverage()
		return []Line{{Origin: origin, label: source.Label, combine: source.Combine, channel: first, combined: f}}, nil
	}
	if f.count < f.devices {
		c.note("ranked among %s", f.coverage())
	}
	ranked := f.top
	if source.Combine == Bottom {
		ranked = f.bottom
	}
	var lines []Line
	for _, r := range ranked[:min(len(ranked), cmp.Or(source.Limit, defaultRanked))] {
		if channel, ok := f.fleet.Channel(r.Name); ok {
			if f.target == "" {
				l.latest[r.Name] = &r.Last // the value by which it was ranked
			}
			origin := r.Source
			if l.caller.reader.Table.IsDevice(origin) {
				origin = deviceName(origin).ID
			}
			lines = append(lines, Line{Source: r.Source, Origin: origin, label: source.Label, ofMany: true, channel: channel})
		}
	}
	return lines, nil
}

func (l *loader) fillCombinedPast(ctx context.Context, c *Content, line *Line) error {
	f := line.combined
	if f.past == nil {
		if err := l.readPast(ctx, c, line); err != nil || f.past == nil {
			return err
		}
	}
	var missing int
	line.Points, missing = f.past.result(line.combine, f.devices)
	line.Step = f.past.step
	line.MaxGap = maxGap(line.Points, line.Step)
	if c.Kind == KindSeries && !line.OtherUnit && f.past.mayHideBreach(c.Panel, line.combine) {
		c.notePast("%s may have passed a threshold between its points; zoom in to see", line.Label())
	}
	if missing > 0 && line.combine == Sum && c.Kind == KindSeries {
		c.notePast("at times the sum lacks up to %d of %d devices, which were silent", missing, f.devices)
	}
	if f.guessed {
		c.notePast("%s is estimated where its readings have expired", line.Label())
	}
	return nil
}

// readPast reads the period for all devices of a combined line, or notes why it reads none.
func (l *loader) readPast(ctx context.Context, c *Content, line *Line) error {
	f, p := line.combined, *l.period
	limited := ctx
	if f.isLarge {
		var cancel func()
		limited, cancel = context.WithDeadline(ctx, l.plotUntil)
		defer cancel()
	} else if !l.mayQuery(c, f.devices) {
		return nil
	}
	step := p.Step().Milliseconds()
	if f.devices >= hourlyFrom && p.To.Sub(p.From) >= 24*time.Hour {
		step = max(step, time.Hour.Milliseconds())
	}
	grid := tsdb.Grid{Step: step, Latest: line.lastOfSteps, Traced: line.lastOfSteps}
	r := tsdb.Range{Channel: line.channel.Channel, From: p.From.UnixMilli(), To: p.To.UnixMilli(), Grid: grid, Limit: history.MaxPoints}
	past := newCombinedSeries(p, step)
	var aligned []tsdb.Point
	err := f.fleet.Scan(limited, r, func(name tsdb.Name, points []tsdb.Point) error {
		conversion := f.conversion(f.units.Of(name.Source))
		aligned = append(aligned[:0], points...)
		for i := range aligned {
			convert(&aligned[i], conversion)
			aligned[i].Time -= aligned[i].Time % step
			f.guessed = f.guessed || aligned[i].Estimated
		}
		past.add(aligned)
		return nil
	})
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		c.notePast("plotting %d devices takes more than %v; choose a shorter range or fewer panels", f.devices, plotTime)
		return nil
	}
	if err != nil {
		return err
	}
	f.past = past
	return nil
}
