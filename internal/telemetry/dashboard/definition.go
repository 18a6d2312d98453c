package dashboard

import (
	"cmp"
	"time"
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
	Range  string  `json:"range,omitempty" doc:"The time shown at first: 15m, 1h, 6h, 24h, 7d, 30d or 1y. Default: 24h."`
	Panels []Panel `json:"panels,omitempty" doc:"In reading order."`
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
)

// A kindInfo is what all panels of a kind have in common.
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
}

// A Panel is one box of a dashboard.
type Panel struct {
	Kind       string        `json:"kind" doc:"series, value, gauge, bar, timeline, table, alarms, map, text or commands."`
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
}

// Size returns the panel's columns and rows, which default to those of its kind.
func (p Panel) Size() (width, height int) {
	return cmp.Or(p.Width, kinds[p.Kind].width), cmp.Or(p.Height, kinds[p.Kind].height)
}

// NeedsChannel reports whether each source of the panel must name a channel.
func (p Panel) NeedsChannel() bool { return kinds[p.Kind].maxLines > 0 }

// MayCombine reports whether the panel can make one value of several devices.
func (p Panel) MayCombine() bool { return p.NeedsChannel() && p.Kind != KindTimeline }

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

// A Range is a period up to now that a dashboard offers.
type Range struct {
	Name   string
	Length time.Duration
}

// DefaultRange is shown where a Definition names none.
const DefaultRange = "24h"

// Ranges are in order of length.
var Ranges = []Range{
	{"15m", 15 * time.Minute},
	{"1h", time.Hour},
	{"6h", 6 * time.Hour},
	{"24h", 24 * time.Hour},
	{"7d", 7 * 24 * time.Hour},
	{"30d", 30 * 24 * time.Hour},
	{"1y", 365 * 24 * time.Hour},
}

// RangeLength returns the length of the range with a name, or 0.
func RangeLength(name string) time.Duration {
	for _, r := range Ranges {
		if r.Name == name {
			return r.Length
		}
	}
	return 0
}
