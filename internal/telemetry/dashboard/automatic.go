package dashboard

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// automaticChannels is how many channels a generated dashboard shows.
const automaticChannels = 12

// The names of channels that tell where a device is.
var (
	latitudeNames  = []string{"latitude", "lat", "location.latitude", "location.lat", "gps.lat", "Latitude"}
	longitudeNames = []string{"longitude", "lon", "lng", "location.longitude", "location.lon", "location.lng", "gps.lon", "gps.lng", "Longitude"}
)

// panelsForChannels returns panels for the chosen device: a value for each channel, a plot for
// each unit, a timeline for its states, and a map if it reports its position.
// With wholeType, it leaves out the limits of rules for a group or a device.
func (v *View) panelsForChannels(ctx context.Context, wholeType bool) ([]Panel, error) {
	channels, displays, err := v.chosenChannels(ctx)
	if err != nil {
		return nil, err
	}
	thresholds, err := v.alarmThresholds(ctx, wholeType)
	if err != nil {
		return nil, err
	}
	var values, plots, others []Panel
	if slices.ContainsFunc(channels, isLatitude) && slices.ContainsFunc(channels, isLongitude) {
		channels = slices.DeleteFunc(channels, func(c history.Channel) bool { return isLatitude(c) || isLongitude(c) })
		others = append(others, Panel{Kind: KindMap, Title: "Position", Width: Columns})
	}
	timeline := Panel{Kind: KindTimeline, Title: "States", Width: Columns}
	plotOfUnit := map[string]int{}
	for _, c := range channels[:min(len(channels), automaticChannels)] {
		source, unit := PanelSource{Channel: c.Channel}, displays[c.Name].Unit
		limits := thresholds[c.Channel]
		if limits != nil {
			unit = "" // its thresholds would colour the other lines of a shared plot
		}
		values = append(values, Panel{Kind: KindValue, Sources: []PanelSource{source}, Thresholds: limits})
		isState, err := v.isState(ctx, c, displays[c.Name])
		if err != nil {
			return nil, err
		}
		i, shared := plotOfUnit[unit]
		switch {
		case isState:
			timeline.Sources = append(timeline.Sources, source)
		case shared && unit != "":
			plots[i].Sources = append(plots[i].Sources, source)
		default:
			plotOfUnit[unit] = len(plots)
			plots = append(plots, Panel{Kind: KindSeries, Sources: []PanelSource{source}, Thresholds: limits})
		}
	}
	if rows := len(timeline.Sources); rows > 0 {
		timeline.Height = 2 + rows/3
		others = slices.Insert(others, 0, timeline)
	}
	if len(channels) > automaticChannels {
		text := fmt.Sprintf("This shows %d of %d channels. Give the important ones a label on the type, and they come first.", automaticChannels, len(channels))
		others = append(others, Panel{Kind: KindText, Title: "More channels", Text: text, Width: Columns})
	}
	fillRows(values, 4)
	fillRows(plots, 2)
	if len(values) == 1 && len(plots) == 1 { // side by side
		values[0].Width, values[0].Height, plots[0].Width = 3, kinds[KindSeries].height, Columns-3
	}
	return slices.Concat(values, plots, others), nil
}

// Portable returns the view's definition for a copy or a file. A definition that was generated from one
// device's channels is made valid for every device of the type.
func (v *View) Portable(ctx context.Context) (d Definition, err error) {
	if v.Version > 0 {
		return v.Definition, nil
	}
	d = Definition{Name: v.Definition.Name, Type: v.Definition.Type}
	d.Panels, err = v.panelsForChannels(ctx, true)
	return d, err
}

// alarmThresholds returns the limits of the alarm rules that watch the chosen device, by channel.
func (v *View) alarmThresholds(ctx context.Context, wholeType bool) (map[string][]Threshold, error) {
	rules, err := v.s.Alarms.LimitRules(ctx, v.caller.actor, v.caller.org, deviceName(v.Device))
	if code := errs.CodeOf(err); err != nil && code != errs.Denied && code != errs.NotFound {
		return nil, err
	}
	all := map[string][]Threshold{}
	for _, r := range rules {
		if wholeType && (r.Source != "" || r.Group != "") {
			continue
		}
		level := Critical
		if r.Severity == alert.Low {
			level = Warning
		}
		for _, t := range []Threshold{{Above: r.Above, Level: level}, {Below: r.Below, Level: level}} {
			if (t.Above != nil || t.Below != nil) && len(all[r.Channel]) < MaxThresholds {
				all[r.Channel] = append(all[r.Channel], t)
			}
		}
	}
	return all, nil
}

// fittingRange returns the shortest range that shows the chosen device's readings of the last day
// or, if it has none, its latest one. So a new device and a silent one have something to show.
func (v *View) fittingRange(ctx context.Context) (string, error) {
	channels, _, err := v.chosenChannels(ctx)
	if err != nil || len(channels) == 0 {
		return "", err
	}
	now := v.s.Now()
	var oldest, latest time.Time
	for _, c := range channels[:min(len(channels), automaticChannels)] {
		last, err := c.Last(ctx)
		if err != nil {
			return "", err
		}
		if last != nil && last.At().After(latest) {
			latest = last.At()
		}
		hours, err := c.Query(ctx, now.Add(-24*time.Hour), now, time.Hour, "")
		if err != nil {
			return "", err
		}
		if len(hours) > 0 && (oldest.IsZero() || hours[0].At().Before(oldest)) {
			oldest = hours[0].At()
		}
	}
	needed := now.Sub(latest)
	if !oldest.IsZero() {
		needed = min(now.Sub(oldest), 24*time.Hour)
	}
	for _, r := range Ranges {
		if r.Length > 0 && r.Length >= needed {
			return r.Name, nil
		}
	}
	return "", nil
}

func isLatitude(c history.Channel) bool  { return slices.Contains(latitudeNames, c.Channel) }
func isLongitude(c history.Channel) bool { return slices.Contains(longitudeNames, c.Channel) }

// chosenChannels returns the channels of the chosen device, those with a label first.
func (v *View) chosenChannels(ctx context.Context) ([]history.Channel, map[tsdb.Name]history.Display, error) {
	sources, err := v.Select(ctx, PanelSource{}, 1)
	if err != nil || len(sources) == 0 {
		return nil, nil, err
	}
	channels, err := v.channelsOf(ctx, sources[0])
	if err != nil {
		return nil, nil, err
	}
	displays, err := v.caller.reader.Displays(ctx, channels...)
	var labelled, rest []history.Channel
	for _, c := range channels {
		if displays[c.Name].Label != c.Channel {
			labelled = append(labelled, c)
		} else {
			rest = append(rest, c)
		}
	}
	return append(labelled, rest...), displays, err
}

// isState reports whether a channel is better shown as a timeline than as a plot.
func (v *View) isState(ctx context.Context, c history.Channel, display history.Display) (bool, error) {
	d, err := figure.Describe(ctx, c, display)
	return d.Kind == reading.KindState || d.Kind == reading.KindText || d.Kind == reading.KindEvent, err
}

// fillRows sets the widths of panels so that they fill even rows of up to perRow each, which must be at most 4.
func fillRows(panels []Panel, perRow int) {
	for len(panels) > 0 {
		rows := (len(panels) + perRow - 1) / perRow
		inRow := (len(panels) + rows - 1) / rows
		for i := range inRow {
			panels[i].Width = Columns / inRow
		}
		panels = panels[inRow:]
	}
}

// OpenChannels returns a view with a panel for each of count channels of a device, starting
// with the one at first. more reports that the device has further channels.
func (s *Service) OpenChannels(ctx context.Context, a iam.Actor, org auth.OrgID, typ, device string, first, count int) (v *View, more bool, err error) {
	if v, err = s.Preview(ctx, a, org, Definition{Name: typ, Type: typ}, device); err != nil {
		return nil, false, err
	}
	channels, displays, err := v.chosenChannels(ctx)
	if err != nil {
		return nil, false, err
	}
	channels = channels[min(first, len(channels)):]
	for _, c := range channels[:min(count, len(channels))] {
		isState, err := v.isState(ctx, c, displays[c.Name])
		if err != nil {
			return nil, false, err
		}
		panel := Panel{Kind: KindSeries, Height: 3, Sources: []PanelSource{{Channel: c.Channel}}}
		if isState {
			panel.Kind = KindTimeline
		}
		v.Definition.Panels = append(v.Definition.Panels, panel)
	}
	fillRows(v.Definition.Panels, 2)
	v.Definition.Range, err = v.fittingRange(ctx)
	return v, len(channels) > count, err
}
