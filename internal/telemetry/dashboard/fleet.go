package dashboard

import (
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/unit"

	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	defaultRanked = 10
	// plotTime is how long one Load may spend reading the history of sources with more than MaxDevices devices.
	plotTime = 10 * time.Second
)

// A fleetChannel is one channel of all devices of a source.
type fleetChannel struct {
	*summary
	fleet     history.Fleet
	channel   string
	units     *history.ChannelUnits
	changes   history.UnitChanges
	target    string                   // the unit that its numbers are converted to; "": they are as they were stored
	converted map[string]*fleetChannel // the same devices, by target
	isLarge   bool                     // the source has more than MaxDevices
	now       int64
	pasts     map[pastKey]*combinedSeries // those that have been read
	assumed   reading.Kind                // "" until it is needed
}

// fleetChannelOf reads the latest values of a source. found holds the source's first devices. Panels share the result.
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
	f.now = l.s.Now().UnixMilli()
	f.units, err = l.caller.reader.UnitsOf(ctx, source.Channel)
	if err != nil {
		return nil, err
	}
	f.changes, err = l.unitChangesOf(ctx, source.Channel)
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

func (f *fleetChannel) conversion(source string) unit.Conversion {
	if f.target == "" {
		return unit.Conversion{}
	}
	return f.units.ConversionOf(source, f.target)
}

// inOneUnit returns f with all numbers in the unit that a panel shows them in. If they do not convert, it notes that and returns nil.
func (f *fleetChannel) inOneUnit(ctx context.Context, c *Content, units *unitChoice) (*fleetChannel, error) {
	first := f.units.Of(f.firsts[0].Source)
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
	converted := &fleetChannel{fleet: f.fleet, channel: f.channel, units: f.units, changes: f.changes, target: target, isLarge: f.isLarge, now: f.now}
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

// fleetWithReadings returns the channel of all devices of a source, and the first device's channel. If there is none, it adds a note and returns nil.
func (l *loader) fleetWithReadings(ctx context.Context, c *Content, source PanelSource) (f *fleetChannel, first history.Channel, err error) {
	found, err := l.firstSources(ctx, c, source)
	if err != nil || len(found) == 0 {
		return nil, first, err
	}
	f, err = l.fleetChannelOf(ctx, source, found)
	if err != nil {
		return nil, first, err
	}
	var ok bool
	if f.devices > 0 {
		first, ok = f.fleet.Channel(f.firsts[0])
	}
	if !ok {
		c.note("no readings of %s yet", reading.QuoteChannel(source.Channel))
		return nil, first, nil
	}
	return f, first, nil
}

// combinedLines returns one line for all devices of a source, or those of the devices that it ranks first.
func (l *loader) combinedLines(ctx context.Context, c *Content, source PanelSource, units *unitChoice) ([]Line, error) {
	f, first, err := l.fleetWithReadings(ctx, c, source)
	if f == nil {
		return nil, err
	}
	if err := l.noteFurtherSensors(ctx, c, source, f); err != nil {
		return nil, err
	}
	if source.Combine != Count {
		f, err = f.inOneUnit(ctx, c, units)
		if f == nil {
			return nil, err
		}
	}
	if !source.Ranks() {
		if f.laterChange != nil && source.Combine != Count && c.Kind != KindSeries {
			c.noteLatestBefore(*f.laterChange)
		}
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
				l.latest[channel] = &r.Last // the value by which it was ranked
			}
			origin := shortName(channel.Owner())
			lines = append(lines, Line{Source: r.Source, Origin: origin, label: source.Label, group: source.Group, ofMany: true, channel: channel})
		}
	}
	return lines, nil
}

// readPast calls read within the limits of one Load. If those are too small, it notes that and returns false.
func (l *loader) readPast(ctx context.Context, c *Content, f *fleetChannel, read func(context.Context) error) (bool, error) {
	limited := ctx
	if f.isLarge {
		var cancel func()
		limited, cancel = context.WithDeadline(ctx, l.plotUntil)
		defer cancel()
	} else if !l.mayQuery(c, f.devices) {
		return false, nil
	}
	err := read(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		c.notePast("plotting %s takes more than %v; choose a shorter range or fewer panels", counted(f.devices, "device"), plotTime)
		return false, nil
	}
	return err == nil, err
}

// stated returns what a device's type states about the channel.
func (f *fleetChannel) stated(source string) figure.Description {
	return figure.Stated(f.units.MeaningOf(source), f.units.Of(source))
}
