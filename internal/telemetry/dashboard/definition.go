package dashboard

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Limits of a Definition.
const (
	MaxName       = 60 // characters, also of a title
	MaxPanels     = 40
	MaxSources    = 12 // of one panel
	MaxThresholds = 4
	MaxText       = 2000 // characters
	Columns       = 12   // of the grid
	MaxHeight     = 12   // rows
)

// A Definition is what a dashboard shows. Its JSON is the stored form, the API's and that of an exported file.
type Definition struct {
	Name   string  `json:"name"`
	Type   string  `json:"type,omitempty" doc:"Makes it a dashboard for any one device of this type."`
	Range  string  `json:"range,omitempty" doc:"The time shown at first: 15m, 1h, 6h, 24h, 7d, 30d, 1y, or one such as today or last-month. Default: 24h."`
	Panels []Panel `json:"panels,omitempty" doc:"In reading order."`
	Zone   string  `json:"zone,omitempty" doc:"The time zone of its days and months, such as Europe/Berlin. Default: the viewer's."`
}

// PanelNamed returns the panel with a number, counted from 1, or the only one with a title.
func (d Definition) PanelNamed(name string) (Panel, error) {
	var titled []Panel
	for i, p := range d.Panels {
		if name == strconv.Itoa(i+1) {
			return p, nil
		}
		if strings.EqualFold(p.Title, name) {
			titled = append(titled, p)
		}
	}
	if len(titled) != 1 {
		return Panel{}, errs.E(errs.Invalid, "panel must be a number up to %d, or a title that only one panel has", len(d.Panels))
	}
	return titled[0], nil
}

// The kinds of panels.
const (
	KindSeries   = "series"
	KindValue    = "value"
	KindGauge    = "gauge"
	KindBar      = "bar"
	KindTimeline = "timeline"
	KindTable    = "table"
	KindAlarms   = "alarms"
	KindMap      = "map"
	KindText     = "text"
	KindCommands = "commands"

	KindConsumption = "consumption"
	KindSwitch      = "switch"
	KindSlider      = "slider"
	KindButton      = "button"
)

// A kindInfo holds the properties that all panels of a kind share.
type kindInfo struct {
	width, height int
	maxLines      int // 0: it shows devices or a text, not lines
}

var kinds = map[string]kindInfo{
	KindSeries:   {width: 6, height: 4, maxLines: 24},
	KindValue:    {width: 3, height: 2, maxLines: 12},
	KindGauge:    {width: 3, height: 4, maxLines: 12},
	KindBar:      {width: 3, height: 4, maxLines: 100},
	KindTimeline: {width: 6, height: 4, maxLines: 30},
	KindTable:    {width: 6, height: 4},
	KindAlarms:   {width: 6, height: 2},
	KindMap:      {width: 6, height: 4},
	KindText:     {width: 3, height: 2},
	KindCommands: {width: 6, height: 4},

	KindConsumption: {width: 6, height: 5, maxLines: 24},
	KindSwitch:      {width: 4, height: 2},
	KindSlider:      {width: 4, height: 2},
	KindButton:      {width: 4, height: 2},
}

// A Panel is one box of a dashboard.
type Panel struct {
	Kind       string        `json:"kind" doc:"series, value, gauge, bar, timeline, table, alarms, map, text, commands, consumption, switch, slider or button."`
	Title      string        `json:"title,omitempty" doc:"Default: what it shows."`
	Width      int           `json:"width,omitempty" doc:"Columns, of 12."`
	Height     int           `json:"height,omitempty" doc:"Rows, up to 12."`
	Sources    []PanelSource `json:"sources,omitempty"`
	Unit       string        `json:"unit,omitempty" doc:"Default: the channel's."`
	Decimals   *int          `json:"decimals,omitempty" nullable:"true" doc:"Default: the channel's."`
	Min        *float64      `json:"min,omitempty" nullable:"true" doc:"The lower end of the scale."`
	Max        *float64      `json:"max,omitempty" nullable:"true" doc:"The upper end of the scale."`
	Thresholds []Threshold   `json:"thresholds,omitempty"`
	Text       string        `json:"text,omitempty" doc:"Of a text panel."`

	Step      string        `json:"step,omitempty" doc:"Of a series or consumption: hour, day, week or month. Default: what suits the period."`
	PerStep   string        `json:"per_step,omitempty" doc:"What a series shows of the readings in a step: min, max or sum. Default: their average."`
	Sort      string        `json:"sort,omitempty" doc:"Orders bars, or a table by its first channel: descending or ascending. Default: by name."`
	Range     string        `json:"range,omitempty" doc:"Of consumption: its own time range, in place of the dashboard's."`
	Compare   bool          `json:"compare,omitempty" doc:"Consumption is also shown for the previous period."`
	AllResets bool          `json:"all_resets,omitempty" doc:"In consumption, every fall of a counter is a reset to 0, and no reading is taken for faulty."`
	Track     bool          `json:"track,omitempty" doc:"A map shows where its devices were during the period."`
	Control   *PanelControl `json:"control,omitempty" doc:"What a switch, a slider or a button does."`
}

// Size returns the panel's columns and rows, which default to those of its kind.
func (p Panel) Size() (width, height int) {
	return cmp.Or(p.Width, kinds[p.Kind].width), cmp.Or(p.Height, kinds[p.Kind].height)
}

// NeedsChannel reports whether each source of the panel must name a channel.
func (p Panel) NeedsChannel() bool { return kinds[p.Kind].maxLines > 0 }

// Combinations returns the values of Combine that the panel's sources may use.
func (p Panel) Combinations() []string {
	switch p.Kind {
	case KindSeries, KindValue, KindGauge, KindBar:
		return []string{Mean, Sum, Min, Max, Count, Top, Bottom}
	case KindTable:
		return []string{Top, Bottom}
	case KindConsumption:
		return []string{Sum, Top}
	}
	return nil
}

// IsControl reports whether the panel acts on devices.
func (p Panel) IsControl() bool {
	return p.Kind == KindSwitch || p.Kind == KindSlider || p.Kind == KindButton
}

// The orders of Panel.Sort.
const (
	Descending = "descending"
	Ascending  = "ascending"
)

// A PanelSource is a channel of one device or of many. Without a device, a type, a group and a condition it
// means every device or, in a dashboard for a type, the chosen one.
type PanelSource struct {
	Device  string `json:"device,omitempty" doc:"ID or TYPE:ID, or a topic."`
	Type    string `json:"type,omitempty"`
	Group   string `json:"group,omitempty"`
	Channel string `json:"channel,omitempty"`
	Label   string `json:"label,omitempty" doc:"Default: the channel's label, or the device."`
	Combine string `json:"combine,omitempty" doc:"Makes one value of all devices: mean, sum, min, max or count. top and bottom rank them."`
	Limit   int    `json:"limit,omitempty" doc:"How many devices top or bottom shows. 0: ten."`
	Where   string `json:"where,omitempty" doc:"A condition that the devices meet, as in a list of devices."`

	goneGroup string // Group, if the dashboard was read after the group that it is bound to was deleted
}

// namesDevices reports whether s chooses devices by itself.
func (s PanelSource) namesDevices() bool {
	return s.Device != "" || s.Type != "" || s.Group != "" || s.Where != ""
}

// Ranks reports whether s shows the devices with the highest or the lowest values.
func (s PanelSource) Ranks() bool { return s.Combine == Top || s.Combine == Bottom }

// The ways to combine devices.
const (
	Mean   = "mean"
	Sum    = "sum"
	Min    = "min"
	Max    = "max"
	Count  = "count"
	Top    = "top"
	Bottom = "bottom"
)

// The levels of a Threshold.
const (
	Good     = "good"
	Warning  = "warning"
	Critical = "critical"
)

// severity orders the levels.
var severity = map[string]int{Good: 1, Warning: 2, Critical: 3}

// A Threshold colours the values above or below a limit, or between two.
type Threshold struct {
	Above *float64 `json:"above,omitempty" nullable:"true"`
	Below *float64 `json:"below,omitempty" nullable:"true"`
	Level string   `json:"level" doc:"good, warning or critical."`
}

// Level returns the most severe level among the thresholds that v meets, or "".
func (p Panel) Level(v float64) (level string) {
	for _, t := range p.Thresholds {
		met := (t.Above == nil || v > *t.Above) && (t.Below == nil || v < *t.Below)
		if met && severity[t.Level] > severity[level] {
			level = t.Level
		}
	}
	return level
}
