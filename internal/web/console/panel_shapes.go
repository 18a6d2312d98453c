package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// This file has the geometry of the panels that the server draws as SVG.

// A scale maps values to percent.
type scale struct{ low, high float64 }

func (s scale) percent(v float64) float64 {
	share := (v/2 - s.low/2) / (s.high/2 - s.low/2) // halves cannot overflow
	if math.IsNaN(share) {
		return 50
	}
	return math.Round(min(max(share, 0), 1)*1000) / 10
}

// limits returns the numbers that the panel's thresholds name.
func (p panel) limits() (all []float64) {
	for _, t := range p.Thresholds {
		for _, limit := range []*float64{t.Above, t.Below} {
			if limit != nil {
				all = append(all, *limit)
			}
		}
	}
	return all
}

// scale returns the panel's own bounds, or else round bounds that include 0, the thresholds and the latest values of the lines.
func (p panel) scale(lines ...dashboard.Line) scale {
	values := append(p.limits(), 0)
	for _, line := range lines {
		if line.Last != nil && line.Last.Count > 0 {
			values = append(values, line.Last.Mean())
		}
		if line.Display.Unit == "%" {
			values = append(values, 100)
		}
	}
	const room = 1.2 // below the lowest value, whose gauge would otherwise be empty
	s := scale{-roundUp(min(-slices.Min(values)*room, math.MaxFloat64)), roundUp(slices.Max(values))}
	if p.Min != nil {
		s.low = *p.Min
	}
	if p.Max != nil {
		s.high = *p.Max
	}
	if s.high <= s.low {
		s.high = s.low + 1
	}
	return s
}

// inUnitOf returns the panel with only the lines and thresholds that a line can be compared with.
func (p panel) inUnitOf(line dashboard.Line) panel {
	p.Lines = slices.DeleteFunc(slices.Clone(p.Lines), func(other dashboard.Line) bool { return other.Display.Unit != line.Display.Unit })
	if line.OtherUnit {
		p.Thresholds = nil
	}
	return p
}

// roundUp returns the next round number at or above v, which must not be negative.
func roundUp(v float64) float64 {
	if v == 0 {
		return 0
	}
	power := math.Pow(10, math.Floor(math.Log10(v)))
	for _, factor := range []float64{1, 1.5, 2, 3, 4, 5, 6, 8, 10} {
		if v <= factor*power {
			return min(factor*power, math.MaxFloat64)
		}
	}
	return v
}

// A segment is a part of a scale, in percent.
type segment struct {
	Start, Length float64
	Level         string
}

// A gauge is a value on an arc.
type gauge struct {
	Percent   float64
	Low, High string
	Zones     []segment
}

// Gauge returns the geometry of a line's gauge.
func (p panel) Gauge(line dashboard.Line) gauge {
	p = p.inUnitOf(line)
	s := p.scale(p.Lines...)
	plain := line.Display
	plain.Decimals = nil
	g := gauge{Low: plain.Number(s.low), High: plain.Number(s.high)}
	if line.Last != nil && line.Last.Count > 0 {
		g.Percent = s.percent(line.Last.Mean())
	}
	borders := append(p.limits(), s.low, s.high)
	slices.Sort(borders)
	for i := 1; i < len(borders); i++ {
		start, end := s.percent(borders[i-1]), s.percent(borders[i])
		level := p.Level(borders[i-1]/2 + borders[i]/2)
		if level != "" && end > start {
			g.Zones = append(g.Zones, segment{start, end - start, level})
		}
	}
	return g
}

// Bars returns the bar of each line. They start at 0 if the scale has it.
func (p panel) Bars() []segment {
	bars := make([]segment, len(p.Lines))
	for i, line := range p.Lines {
		if line.Last != nil && line.Last.Count > 0 {
			alike := p.inUnitOf(line)
			s := alike.scale(alike.Lines...)
			zero, end := s.percent(0), s.percent(line.Last.Mean())
			bars[i] = segment{min(zero, end), math.Abs(end - zero), line.Level}
		}
	}
	return bars
}

// A sparkline is two paths in a box of 1000 by 100.
type sparkline struct{ Line, Area string }

// Sparkline returns the course of a line over the period, with its gaps.
func (p panel) Sparkline(line dashboard.Line) sparkline {
	heights := scale{math.Inf(1), math.Inf(-1)}
	for _, point := range line.Points {
		heights = scale{min(heights.low, point.Mean()), max(heights.high, point.Mean())}
	}
	times := scale{float64(p.Board.From), float64(p.Board.To)}
	var stroke, area strings.Builder
	for rest := line.Points; len(rest) > 0; {
		n, done := 1, len(line.Points)-len(rest)
		for n < len(rest) && !line.FollowsGap(done+n) {
			n++
		}
		var corners strings.Builder
		for _, point := range rest[:n] {
			fmt.Fprintf(&corners, " %.0f,%.0f", 10*times.percent(float64(point.Time)), 94-0.88*heights.percent(point.Mean()))
		}
		fmt.Fprintf(&stroke, "M%sh0", corners.String())
		fmt.Fprintf(&area, "M%.0f,100%sV100z", 10*times.percent(float64(rest[0].Time)), corners.String())
		rest = rest[n:]
	}
	return sparkline{stroke.String(), area.String()}
}

// A band is one state of a timeline's row, as a path in a box of dashboard.Slots by 1.
type band struct {
	Name   string
	Colour string // a level, "idle", or the number of a colour
	Path   string

	slots int
}

// A timeline is the rows of a panel, and the states that occur in them.
type timeline struct {
	Rows   [][]band
	Legend []band
}

// Timeline returns the bands of each line. Short states come last, so that they are drawn on top.
func (p panel) Timeline() timeline {
	var t timeline
	for _, line := range p.Lines {
		for _, state := range line.States {
			if !slices.ContainsFunc(t.Legend, func(b band) bool { return b.Name == state.Name }) {
				t.Legend = append(t.Legend, band{Name: state.Name, Colour: fixedColour(state)})
			}
		}
	}
	slices.SortFunc(t.Legend, func(a, b band) int { return strings.Compare(a.Name, b.Name) })
	colours, next := map[string]string{}, 0
	for i := range t.Legend {
		if t.Legend[i].Colour == "" {
			t.Legend[i].Colour = fmt.Sprint(next % palette)
			next++
		}
		colours[t.Legend[i].Name] = t.Legend[i].Colour
	}
	for _, line := range p.Lines {
		var row []band
		for _, state := range line.States {
			row = append(row, newBand(state, colours[state.Name]))
		}
		slices.SortStableFunc(row, func(a, b band) int { return cmp.Compare(b.slots, a.slots) })
		t.Rows = append(t.Rows, row)
	}
	return t
}

func fixedColour(state dashboard.State) string {
	if state.Name == dashboard.ManyNumbers || state.Name == dashboard.OtherNames {
		return "other"
	}
	if state.Level == "" && state.Idle {
		return "idle"
	}
	return state.Level
}

func newBand(state dashboard.State, colour string) band {
	b := band{Name: state.Name, Colour: colour}
	var path strings.Builder
	for _, span := range state.Spans {
		fmt.Fprintf(&path, "M%d 0H%dV1H%dz", span.From, span.To, span.From)
		b.slots += span.To - span.From
	}
	for _, share := range state.Shares {
		fmt.Fprintf(&path, "M%d %.2fH%dV%.2fH%dz", share.From, share.Top, share.To, share.Bottom, share.From)
	}
	b.Path = path.String()
	return b
}
