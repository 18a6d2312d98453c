package dashboard

import (
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/unit"

	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/rhythm"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Value is the latest reading of a channel.
type Value struct {
	Display history.Display
	Last    *tsdb.Point // nil: there is none
	Level   string      // by the panel's thresholds
	// OtherUnit says that it cannot be converted to the unit of the panel's first value, so the thresholds do not apply.
	OtherUnit bool

	own        history.Display // the channel's, whatever the panel says
	conversion unit.Conversion // from the channel's unit
	trueUnit   string          // that the number is in, if the panel's unit only replaces its name
}

// A Line is one channel in a panel: of one device, or of several combined.
type Line struct {
	Value
	Name   string // distinguishes it from the panel's other lines
	Source string // TYPE:ID or a topic; "" if it combines devices
	Origin string // the device's ID, or what was combined, as in "Average of 12"

	Points      []tsdb.Point // at the starts of their steps
	Covered     []float64    // by point: the share of its step, and of its devices, for which values are known
	Description figure.Description
	Steps       Steps
	Stepped     bool    // each point's value holds until the next
	States      []State // of a timeline
	Peaks       bool    // some Points have the extreme of their step as their mean; see showBreaches

	label      string // of the panel's source
	group      string // of the panel's source, if the line is one device's
	ofMany     bool   // the source stands for all devices of a kind, however few they are
	combine    string
	channel    history.Channel // or the first of those that it combines
	combined   *fleetChannel
	perStep    string        // how a point is computed from its step's readings: Mean, Min, Max, Sum or lastNumber
	resolution time.Duration // of the shorter steps that its points are made from, if they are
	stretches  []stretch     // of a timeline that is downloaded
	final      stretch       // the end of its last state, even if stretches has no room for that

	// joined has the milliseconds since the point before, by the time of each point up to which the value is known without a break.
	joined map[int64]int64

	hasGaps     bool // it adds up amounts, and some are missing
	weighted    bool // its points are time-weighted averages
	approximate bool // some of those come from stored aggregates, whose readings have equal weight
}

// Label returns what the line measures, whatever its device.
func (l Line) Label() string { return cmp.Or(l.label, l.Display.Label) }

func (l *loader) fillLines(ctx context.Context, c *Content) error {
	units := newUnitChoice(c.Panel)
	limit, found := kinds[c.Kind].maxLines, 0
	if l.download {
		limit = MaxDevices
	}
	for _, source := range c.Sources {
		lines, err := l.linesOf(ctx, c, source, units)
		if err != nil {
			return err
		}
		found += len(lines)
		if c.Sort == "" {
			lines = lines[:min(len(lines), limit-len(c.Lines))]
		}
		if err := l.fillValues(ctx, c, lines, units); err != nil {
			return err
		}
		c.Lines = append(c.Lines, lines...)
	}
	sortByValue(c.Lines, c.Sort, func(line Line) Value { return line.Value })
	if found > limit {
		c.Lines = c.Lines[:limit]
		c.noteCut("this shows %d of %d channels; choose fewer devices, or a table", limit, found)
	}
	disambiguateIDs(c.Lines, func(line *Line) (*string, string) { return &line.Origin, line.Source })
	nameLines(c.Lines)
	c.noteUndrawable()
	return nil
}

// fillValues reads the latest and the past values of one source's lines.
func (l *loader) fillValues(ctx context.Context, c *Content, lines []Line, units *unitChoice) error {
	channels := make([]history.Channel, len(lines))
	for i, line := range lines {
		channels[i] = line.channel
	}
	displays, err := l.caller.reader.Displays(ctx, channels...)
	if err != nil {
		return err
	}
	for i := range lines {
		line := &lines[i]
		if err := l.fillLast(ctx, line, displays[line.channel.Name], units); err != nil {
			return err
		}
		units.noteOtherUnit(c, line.Value)
		if line.combined == nil {
			if err := l.noteUnitOfLatest(ctx, c, line.channel.Name, line.Value); err != nil {
				return err
			}
		}
		if err := l.fillPast(ctx, c, line); err != nil {
			return err
		}
	}
	return nil
}

// noteUndrawable says which lines the panel's kind cannot show properly.
func (c *Content) noteUndrawable() {
	if c.Kind == KindValue || c.Kind == KindTimeline {
		return
	}
	var units []string
	for _, line := range c.Lines {
		if line.Last != nil && line.Last.Count == 0 {
			c.note("%s holds a text; show it as a timeline or a value", line.Label())
		}
		if !slices.Contains(units, line.Display.Unit) {
			units = append(units, line.Display.Unit)
		}
		if c.Kind == KindSeries && slices.Index(units, line.Display.Unit) >= 2 {
			c.note("%s has a scale of its own without an axis; a plot has axes for two units", line.Label())
		}
	}
}

// linesOf returns a line for each device of a source that has the channel, or one for all of them.
func (l *loader) linesOf(ctx context.Context, c *Content, source PanelSource, units *unitChoice) ([]Line, error) {
	source, err := l.rankedIfLarge(ctx, c, source)
	if err != nil {
		return nil, err
	}
	if source.Combine != "" {
		return l.combinedLines(ctx, c, source, units)
	}
	found, err := l.sources(ctx, c, source)
	if err != nil {
		return nil, err
	}
	ofMany := source.Device == "" && (source.namesDevices() || l.Definition.Type == "")
	var lines []Line
	for _, s := range found {
		channels, err := l.channelsNamed(ctx, s, source.Channel)
		if err != nil {
			return nil, err
		}
		for _, channel := range channels {
			label := source.Label
			if label != "" && channel.Channel != source.Channel {
				label += " " + strings.TrimPrefix(channel.Channel, source.Channel)
			}
			lines = append(lines, Line{Source: s.Name, Origin: shortName(s), label: label, group: source.Group, ofMany: ofMany, channel: channel})
		}
	}
	if len(found) > 0 && len(lines) == 0 {
		c.note("no readings of %s yet", reading.QuoteChannel(source.Channel))
	}
	return lines, nil
}

// channelsNamed returns a source's channel of a name, and those with labels, such as celsius[room=hall], unless they have ended.
func (l *loader) channelsNamed(ctx context.Context, source history.Source, name string) (found []history.Channel, err error) {
	all, err := l.channelsOf(ctx, source)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if c.Channel == name {
			found = append(found, c)
		}
		if !reading.IsLabelled(c.Channel, name) {
			continue
		}
		last, err := l.last(ctx, c)
		if err != nil {
			return nil, err
		}
		if last == nil || last.Text != reading.Continued {
			found = append(found, c)
		}
	}
	return found, nil
}

func (l *loader) fillLast(ctx context.Context, line *Line, display history.Display, units *unitChoice) error {
	f := line.combined
	if f == nil {
		last, err := l.last(ctx, line.channel)
		line.Value = units.value(line.channel.Channel, display, last)
		return err
	}
	display.States = nil // a sum of open doors is no door's state
	if f.target != "" && f.target != display.Unit {
		display.Unit, display.Decimals = f.target, nil
	}
	if line.combine == Count {
		display = history.Display{Label: display.Label}
	}
	var last *tsdb.Point
	if f.count > 0 {
		last = new(f.point(line.combine, f.newest))
	}
	line.Value = units.value(line.channel.Channel, display, last)
	return nil
}

// nameLines names each line by what differs between them: the channel, the device or both, and else the group.
func nameLines(lines []Line) {
	origins, labels, uses := map[string]bool{}, map[string]bool{}, map[string]int{}
	for _, line := range lines {
		origins[line.Origin] = true
		labels[line.Label()] = true
		uses[line.label]++
	}
	for i := range lines {
		line := &lines[i]
		label := line.Label()
		switch {
		case len(lines) == 1 && line.ofMany:
			line.Name = line.Origin
		case len(origins) == 1, line.label != "" && uses[line.label] == 1:
			line.Name = label
		case len(labels) == 1:
			line.Name = line.Origin
		default:
			line.Name = line.Origin + " · " + label
		}
	}
	nameGroups(lines, func(line *Line) (*string, string) { return &line.Name, line.group })
}

// statement returns what is stated about how long the channel's readings hold.
func (v Value) statement() rhythm.Statement {
	return figure.Stated(v.own.Meaning, v.own.Unit).Statement()
}

// FollowsGap reports whether the line is interrupted before one of its points.
func (l Line) FollowsGap(i int) bool {
	if i == 0 {
		return false
	}
	at := l.Points[i].Time
	return l.joined[at] == 0 && at-l.Points[i-1].Time > l.Steps.Length.Milliseconds()*3/2 // a day or a month may be longer than usual
}

// MaxGap returns for how many milliseconds the last point may be joined to a later reading.
func (l Line) MaxGap() int64 {
	longest := l.Steps.Length.Milliseconds()
	for _, length := range l.joined {
		longest = max(longest, length)
	}
	return longest * 3 / 2
}

// IsSums reports whether the points are sums of their steps, which no single reading continues.
func (l Line) IsSums() bool { return l.perStep == Sum }

// Channel returns the channel of the line, or of the first device that it combines.
func (l Line) Channel() tsdb.Name { return l.channel.Name }
