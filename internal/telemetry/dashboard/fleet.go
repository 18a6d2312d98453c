package dashboard

import (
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
	fleet   history.Fleet
	isLarge bool            // the source has more than MaxDevices
	past    *combinedSeries // once it is read
	guessed bool            // some of past is estimated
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
	latest, err := summarise(ctx, fleet, source.Channel)
	if err != nil {
		return nil, err
	}
	l.fleets[source] = &fleetChannel{summary: latest, fleet: fleet, isLarge: len(found) > MaxDevices}
	return l.fleets[source], nil
}

func (l *loader) fleetOf(ctx context.Context, source PanelSource, found []history.Source) (history.Fleet, error) {
	if len(found) > MaxDevices {
		return l.caller.reader.DevicesOf(ctx, l.caller.selection(source))
	}
	return l.caller.reader.FleetOf(ctx, found)
}

// combinedLines returns one line for all devices of a source, or those of the devices that it ranks first.
func (l *loader) combinedLines(ctx context.Context, c *Content, source PanelSource) ([]Line, error) {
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
			l.latest[r.Name] = &r.Last // the value by which it was ranked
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
	line.MaxGap = maxGap(line.Points, f.past.step)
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
	err := f.fleet.Scan(limited, r, func(_ tsdb.Name, points []tsdb.Point) error {
		aligned = append(aligned[:0], points...)
		for i := range aligned {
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
