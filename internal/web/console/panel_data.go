package console

import (
	"encoding/json"
	"math"
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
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
}

// Plot returns the JSON of the panel's plotData.
func (p panel) Plot() (string, error) {
	data := plotData{Lines: []plotLine{}, Min: p.Min, Max: p.Max, Thresholds: p.Thresholds}
	for _, line := range p.Lines {
		x := plotLine{Name: line.Name, Unit: line.Display.Unit, Decimals: line.Display.Decimals, MaxGap: line.MaxGap}
		x.Stepped, x.Live = line.Stepped, p.PerStep != dashboard.Sum && p.Step == ""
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
			if i > 0 && point.Time-line.Points[i-1].Time > line.MaxGap {
				add(line.Points[i-1].Time+line.Steps.Length.Milliseconds(), nil, nil, nil)
			}
			add(point.Time, finite(point.Mean()), finite(point.Min), finite(point.Max))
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
