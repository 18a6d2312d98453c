package console

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	figures "github.com/keepmq/keepmq/internal/telemetry/figure"
)

// This file has the data of the panels that scripts draw.

// maxBands is how many lines of a plot can show their lowest and highest readings without hiding each other.
const maxBands = 2

// A plotData is what assets/board-plot.js draws.
type plotData struct {
	Lines      []plotLine            `json:"lines"`
	Min        *float64              `json:"min"`
	Max        *float64              `json:"max"`
	Thresholds []dashboard.Threshold `json:"thresholds"`
	// Unit is that of the thresholds; nil if no line has it.
	Unit *string `json:"unit"`
}

// A plotLine has columns of one length. A null is a gap.
type plotLine struct {
	Name     string     `json:"name"`
	Unit     string     `json:"unit"`
	Decimals *int       `json:"decimals"`
	MaxGap   int64      `json:"maxGap"`
	Stepped  bool       `json:"stepped"`
	Live     bool       `json:"live"` // the latest reading continues the line
	Times    []int64    `json:"times"`
	Values   []*float64 `json:"values"`
	Lowest   []*float64 `json:"lowest,omitempty"`
	Highest  []*float64 `json:"highest,omitempty"`
	// Covered has the percentage of its step for each point that stands for only a part, by the point's time.
	Covered map[int64]float64 `json:"covered,omitempty"`
}

// Plot returns the JSON of the panel's plotData.
func (p panel) Plot() (string, error) {
	data := plotData{Lines: []plotLine{}, Min: p.Min, Max: p.Max, Thresholds: p.Thresholds}
	for _, line := range p.Lines {
		x := plotLine{Name: line.Name, Unit: line.Display.Unit, Decimals: line.Display.Decimals, MaxGap: line.MaxGap()}
		x.Stepped, x.Live = line.Stepped, !line.IsSums() && p.Step == ""
		if !line.OtherUnit {
			data.Unit = &line.Display.Unit
		}
		add := func(at int64, mean, lowest, highest *float64) {
			x.Times, x.Values = append(x.Times, max(at, p.Board.From)), append(x.Values, mean)
			if len(p.Lines) <= maxBands || line.Peaks { // a step may have a peak on both sides
				x.Lowest, x.Highest = append(x.Lowest, lowest), append(x.Highest, highest)
			}
		}
		for i, point := range line.Points {
			if line.FollowsGap(i) {
				add(line.Points[i-1].Time+line.Steps.Length.Milliseconds(), nil, nil, nil)
			}
			add(point.Time, finite(point.Mean()), finite(point.Min), finite(point.Max))
			if figures.IsPartial(line.Covered[i]) {
				if x.Covered == nil {
					x.Covered = map[int64]float64{}
				}
				x.Covered[max(point.Time, p.Board.From)] = math.Floor(100 * line.Covered[i])
			}
		}
		data.Lines = append(data.Lines, x)
	}
	text, err := json.Marshal(data)
	return string(text), err
}

// finite returns nil for a sum that has overflowed, which JSON cannot hold.
func finite(v float64) *float64 {
	if math.IsInf(v, 0) || math.IsNaN(v) {
		return nil
	}
	return &v
}

// A marker is a device that assets/board-map.js draws.
type marker struct {
	Name      string  `json:"name"`
	Text      string  `json:"text"`
	State     string  `json:"state"`
	Level     string  `json:"level"` // of its first value
	Page      string  `json:"page"`
	Latitude  float64 `json:"latitude"`
	Longitude float64 `json:"longitude"`
}

// Markers returns the JSON of the devices on the panel's map.
func (p panel) Markers() (string, error) {
	markers := make([]marker, len(p.Rows))
	for i, row := range p.Rows {
		m := marker{Name: row.Name, Page: p.DevicePage(row), Latitude: row.Place.Latitude, Longitude: row.Place.Longitude}
		var lines []string
		if d := row.Device; d != nil {
			m.State = d.State
			if d.Alarms > 0 {
				m.State = "in alarm"
			}
			lines = []string{d.Info.Description, m.State}
		}
		if note := p.placeNote(row); note != "" {
			lines = append(lines, note)
		}
		for j, v := range row.Values {
			if v.Last != nil {
				lines = append(lines, p.Columns[j]+": "+v.Display.Text(*v.Last))
			}
		}
		if len(row.Values) > 0 {
			m.Level = row.Values[0].Level
		}
		m.Text = strings.TrimSpace(strings.Join(lines, "\n"))
		markers[i] = m
	}
	text, err := json.Marshal(markers)
	return string(text), err
}

// placeNote says where a marker's position is from, unless it is current.
func (p panel) placeNote(row dashboard.Row) string {
	switch {
	case row.NoFix && row.PlacedAt.IsZero():
		return "No fix; this is its stored location"
	case row.NoFix:
		return "No fix; it was here " + p.Ago(row.PlacedAt)
	case !row.PlacedAt.IsZero() && p.now.Sub(row.PlacedAt) > freshFor:
		return "It was here " + p.Ago(row.PlacedAt)
	}
	return ""
}

// A track is the way of one device. Each position is a latitude, a longitude and a time.
type track struct {
	Name  string         `json:"name"`
	Parts [][][3]float64 `json:"parts"`
}

// Tracks returns the JSON of the tracks on the panel's map.
func (p panel) Tracks() (string, error) {
	tracks := []track{}
	for _, row := range p.Rows {
		t := track{Name: row.Name, Parts: make([][][3]float64, len(row.Track))}
		for i, part := range row.Track {
			for _, fix := range part {
				t.Parts[i] = append(t.Parts[i], [3]float64{fix.Latitude, fix.Longitude, float64(fix.Time)})
			}
		}
		if len(t.Parts) > 0 {
			tracks = append(tracks, t)
		}
	}
	text, err := json.Marshal(tracks)
	return string(text), err
}

// A barsData is what assets/board-consumption.js draws.
type barsData struct {
	Step       string                `json:"step"`
	Unit       string                `json:"unit"`
	Decimals   *int                  `json:"decimals"`
	Max        *float64              `json:"max"`
	Thresholds []dashboard.Threshold `json:"thresholds"`
	Stacks     []stackKey            `json:"stacks"`
	Bars       []stackedBar          `json:"bars"`
}

// A stackKey names a stack in the legend.
type stackKey struct {
	Name   string `json:"name"`
	Colour string `json:"colour"`
	Total  figure `json:"-"`
}

// A stackedBar is one step. A null is unknown.
type stackedBar struct {
	Start     int64      `json:"start"`
	Name      string     `json:"name"`
	Amounts   []*float64 `json:"amounts"`
	Total     *float64   `json:"total"`
	Previous  *float64   `json:"previous"`
	Estimated bool       `json:"estimated,omitempty"`
	Doubtful  bool       `json:"doubtful,omitempty"`
}

// Amount returns a consumed amount as text.
func (p panel) Amount(v float64) figure {
	display := p.Consumption.Display
	return figure{Value: display.Number(v), Unit: display.Unit, Exact: strconv.FormatFloat(v, 'f', -1, 64)}
}

// StackKeys returns the legend of a consumption panel.
func (p panel) StackKeys() (all []stackKey) {
	for i, s := range p.Consumption.Stacks {
		key := stackKey{Name: s.Name, Colour: strconv.Itoa(i % (2 * palette)), Total: p.Amount(s.Total)}
		if s.Others {
			key.Colour = "other"
		}
		all = append(all, key)
	}
	return all
}

// StackedBars returns the JSON of the panel's barsData.
func (p panel) StackedBars() (string, error) {
	c := p.Consumption
	data := barsData{Step: c.StepName(), Unit: c.Display.Unit, Decimals: c.Display.Decimals, Max: p.Max, Thresholds: p.Thresholds, Stacks: p.StackKeys()}
	for i, total := range c.Sum.Amounts {
		bar := stackedBar{Start: c.Edges[i], Name: c.StepWords(i), Total: finite(total), Estimated: c.Estimated[i], Doubtful: c.Doubtful[i]}
		for _, s := range c.Stacks {
			bar.Amounts = append(bar.Amounts, finite(s.Amounts[i]))
		}
		if c.Previous != nil {
			bar.Previous = finite(c.Previous.Amounts[i])
		}
		data.Bars = append(data.Bars, bar)
	}
	text, err := json.Marshal(data)
	return string(text), err
}

// HasEstimates reports whether some bar is estimated.
func (p panel) HasEstimates() bool { return slices.Contains(p.Consumption.Estimated, true) }

// HasDoubts reports whether some bar is doubtful.
func (p panel) HasDoubts() bool { return slices.Contains(p.Consumption.Doubtful, true) }

// Change says how the consumption differs from that of the previous period, if that is known.
func (p panel) Change() string {
	previous := p.Consumption.Previous
	if previous == nil || finite(previous.Change) == nil {
		return ""
	}
	words := "The same as"
	switch percent := math.Round(previous.Change*1000) / 10; {
	case percent > 0:
		words = fmt.Sprintf("%.1f%% more than", percent)
	case percent < 0:
		words = fmt.Sprintf("%.1f%% less than", -percent)
	}
	if previous.Ongoing {
		return fmt.Sprintf("%s the same %ss of %s", words, p.Consumption.StepName(), previous.Words)
	}
	return words + " " + previous.Words
}
