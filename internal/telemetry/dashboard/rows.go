package dashboard

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	maxAlarms      = 1000 // that a panel counts
	maxPanelAlarms = 50
)

// A Row is a device in a table or on a map.
type Row struct {
	Source   string // TYPE:ID, or a topic
	Name     string
	Device   *inventory.Row // nil for a topic, or if the viewer may not see devices
	Values   []Value        // one for each column
	Place    *mgmt.Place    // on a map
	PlacedAt time.Time      // when the device reported Place; zero for its stored location
	NoFix    bool           // its latest position is not valid

	Commands []string      // that a commands panel offers
	Control  *ControlState // in a switch, a slider or a button
	Track    [][]Fix       // on a map; the device was not seen between its parts

	source history.Source
}

// IsDevice reports whether the row is of a device, and not of a topic.
func (r *Row) IsDevice() bool {
	_, ok := r.source.Device()
	return ok
}

func firstValue(r Row) Value {
	if len(r.Values) == 0 {
		return Value{}
	}
	return r.Values[0]
}

// orAll returns the panel's sources or, without any, one for all devices.
func (c *Content) orAll() []PanelSource {
	if len(c.Sources) == 0 {
		return []PanelSource{{}}
	}
	return c.Sources
}

func (l *loader) fillAlarms(ctx context.Context, c *Content) error {
	isChosen, err := l.alarmSources(ctx, c)
	if err != nil {
		return err
	}
	chosen, next, err := l.s.Alarms.List(ctx, l.caller.actor, l.caller.org, alarm.Filter{Chosen: isChosen}, iam.Page{Limit: maxAlarms})
	switch {
	case errs.CodeOf(err) == errs.Denied:
		c.note("alarms need the permission alert:read")
	case err != nil:
		return err
	case next != "":
		c.note("these are the newest %d of more than %d alarms", maxPanelAlarms, maxAlarms)
	case len(chosen) > maxPanelAlarms:
		c.note("these are the newest %d of %d alarms", maxPanelAlarms, len(chosen))
	}
	chosen = chosen[:min(len(chosen), maxPanelAlarms)]
	c.Alarms, err = l.s.Alarms.Details(ctx, l.caller.actor, l.caller.org, chosen...)
	return err
}

// alarmSources returns a function that reports whether a panel shows the alarms of a source.
func (l *loader) alarmSources(ctx context.Context, c *Content) (func(string) bool, error) {
	named := map[string]bool{}
	var others []func(string) bool
	for _, source := range c.orAll() {
		if !source.namesDevices() && l.Definition.Type == "" && !l.caller.narrowed() {
			return func(string) bool { return true }, nil
		}
		if source.Type != "" && source.Group == "" && source.Where == "" && !l.caller.narrowed() { // however many devices the type has
			others = append(others, func(name string) bool { return strings.HasPrefix(name, source.Type+":") })
			continue
		}
		found, err := l.firstSources(ctx, c, source)
		if err != nil {
			return nil, err
		}
		present, err := history.WithoutHandedOver(ctx, found)
		if err != nil {
			return nil, err
		}
		for _, s := range present {
			named[s.Name] = true
		}
		if len(found) <= MaxDevices {
			continue
		}
		fleet, err := l.fleetOf(ctx, source, found)
		if err != nil {
			return nil, err
		}
		hasAt, err := fleet.HasAt(ctx)
		if err != nil {
			return nil, err
		}
		others = append(others, func(name string) bool { return hasAt(name, l.s.Now()) })
	}
	return func(name string) bool {
		return named[name] || slices.ContainsFunc(others, func(has func(string) bool) bool { return has(name) })
	}, nil
}

// fillRows makes a row of each device of the panel's sources, and a column of each channel that they name.
func (l *loader) fillRows(ctx context.Context, c *Content) error {
	var columns []PanelSource
	listed := map[string]bool{}
	for _, source := range c.orAll() {
		found, err := l.rowSources(ctx, c, source)
		if err != nil {
			return err
		}
		found, err = history.WithoutHandedOver(ctx, found) // a row shows a device as it is now
		if err != nil {
			return err
		}
		for _, s := range found {
			if !listed[s.Name] {
				listed[s.Name] = true
				c.Rows = append(c.Rows, Row{Source: s.Name, Name: shortName(s), source: s})
			}
		}
		if source.Channel != "" && !slices.ContainsFunc(columns, func(s PanelSource) bool { return s.Channel == source.Channel }) {
			columns = append(columns, source)
		}
	}
	if c.Kind == KindTable {
		all, err := l.withFurtherSensors(ctx, c)
		if err != nil {
			return err
		}
		for _, source := range all {
			if source.Channel != "" && !slices.ContainsFunc(columns, func(s PanelSource) bool { return s.Channel == source.Channel }) {
				columns = append(columns, source)
			}
		}
	}
	if c.IsControl() && len(c.Rows) > maxControls {
		c.Rows = c.Rows[:maxControls]
		c.note("this has only the first %d devices; choose fewer", maxControls)
	}
	disambiguateIDs(c.Rows, func(row *Row) (*string, string) { return &row.Name, row.Source })
	for i, column := range columns {
		panel := c.Panel
		if i > 0 { // a unit and thresholds suit one channel only
			panel = Panel{}
		}
		if err := l.fillColumn(ctx, c, panel, column); err != nil {
			return err
		}
	}
	sortByValue(c.Rows, c.Sort, firstValue)
	if err := l.fillDevices(ctx, c); err != nil {
		return err
	}
	if c.Kind == KindMap {
		return l.fillPlaces(ctx, c)
	}
	return nil
}

func (l *loader) fillColumn(ctx context.Context, c *Content, panel Panel, column PanelSource) error {
	var channels []history.Channel
	var rows []*Row // one for each channel
	for i := range c.Rows {
		c.Rows[i].Values = append(c.Rows[i].Values, Value{})
		channel, ok, err := l.channelOf(ctx, c.Rows[i].source, column.Channel)
		if err != nil {
			return err
		}
		if ok {
			channels, rows = append(channels, channel), append(rows, &c.Rows[i])
		}
	}
	displays, err := l.caller.reader.Displays(ctx, channels...)
	if err != nil {
		return err
	}
	units := newUnitChoice(panel)
	for i, channel := range channels {
		last, err := l.last(ctx, channel)
		if err != nil {
			return err
		}
		v := units.value(channel.Channel, displays[channel.Name], last)
		units.noteOtherUnit(c, v)
		if err := l.noteUnitOfLatest(ctx, c, channel.Name, v); err != nil {
			return err
		}
		rows[i].Values[len(c.Columns)] = v
	}
	label := column.Channel
	if len(channels) > 0 {
		label = displays[channels[0].Name].Label
	} else if len(c.Rows) > 0 {
		c.note("no readings of %s yet", reading.QuoteChannel(column.Channel))
	}
	c.Columns = append(c.Columns, cmp.Or(column.Label, label))
	return nil
}

func (c *Content) deviceNames() (names []records.DeviceName) {
	for _, row := range c.Rows {
		if name, ok := row.source.Device(); ok {
			names = append(names, name)
		}
	}
	return names
}

// fillDevices adds the details and the state of each row's device, if the viewer may see them.
func (l *loader) fillDevices(ctx context.Context, c *Content) error {
	devices, err := l.s.Devices.DevicesNamed(ctx, l.caller.actor, l.caller.org, c.deviceNames())
	if errs.CodeOf(err) == errs.Denied {
		return nil
	}
	if err != nil {
		return err
	}
	states, err := l.s.Inventory.Rows(ctx, l.caller.actor, l.caller.org, devices...)
	bySource := map[string]*inventory.Row{}
	for i, d := range states {
		bySource[d.Type+":"+d.ID] = &states[i]
	}
	for i := range c.Rows {
		c.Rows[i].Device = bySource[c.Rows[i].Source]
	}
	return err
}
