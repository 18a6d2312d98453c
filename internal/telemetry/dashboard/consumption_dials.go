package dashboard

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// The titles of a meter's readings in a file.
const (
	startTitle        = "Start reading"
	endTitle          = "End reading"
	interpolatedTitle = "Interpolated"
)

// maxDialReadings is the largest product of meters and bars for which a file has readings per bar, and not only for the whole period.
const maxDialReadings = 20_000

// A meterDial holds the values that one meter showed at the edges of the bars, as a bill prints them.
type meterDial struct {
	source, channel string
	periods         devices.Periods // in which the panel counts it; each customer of a meter has a dial
	group           string          // see customerOf
	name, label     string          // the label is empty if the panel has one channel
	readings        []figure.Dial   // by edge, or only those of the first and the last
	amounts         []float64       // by step, of a meter that was handed over; NaN where it is another customer's
}

// ofStep returns the readings at the start and the end of one of n steps.
func (d meterDial) ofStep(i, n int) (start, end figure.Dial) {
	if d.amounts != nil && math.IsNaN(d.amounts[i]) {
		return start, end
	}
	if len(d.readings) == n+1 {
		return d.readings[i], d.readings[i+1]
	}
	if i == 0 {
		start = d.readings[0]
	}
	if i == n-1 {
		end = d.readings[1]
	}
	return start, end
}

// addDial keeps m.meter.Dial, if its meter is among the first MaxDevices by name.
func (m *measurement) addDial(source meterSource, name tsdb.Name, oneChannel bool) {
	periods := m.meter.Share.Within(m.From(), m.To())
	place, isKept := slices.BinarySearchFunc(m.dials, name, func(d meterDial, name tsdb.Name) int {
		return cmp.Or(strings.Compare(d.source, name.Source), strings.Compare(d.channel, name.Channel), slices.CompareFunc(d.periods, periods, comparePeriods))
	})
	if isKept || !m.device.isKnown() {
		return
	}
	m.meterCount++
	if place >= MaxDevices {
		return
	}
	channel, _ := source.fleet.Channel(name) // the fleet has named it
	d := meterDial{source: name.Source, channel: name.Channel, name: shortName(channel.Owner()), readings: slices.Clone(m.meter.Dial)}
	d.periods, d.group = periods, source.customerOf(name.Source)
	if m.meter.Share.Partly {
		d.amounts = slices.Clone(m.device.Amounts)
	}
	if !oneChannel {
		d.label = source.display.Label
	}
	m.dials = slices.Insert(m.dials, place, d)
	m.dials = m.dials[:min(len(m.dials), MaxDevices)]
}

// finishDials gives the meters distinct names, and keeps only the ends of the period if there are too many readings.
func (c *Consumption) finishDials() {
	disambiguateIDs(c.dials, func(d *meterDial) (*string, string) { return &d.name, d.source })
	nameGroups(c.dials, func(d *meterDial) (*string, string) { return &d.name, d.group })
	if len(c.dials)*c.Count() <= maxDialReadings {
		return
	}
	for i := range c.dials {
		d := &c.dials[i]
		if d.amounts == nil { // else its ends may be at any edge
			d.readings = []figure.Dial{d.readings[0], d.readings[c.Count()]}
		}
	}
}

// dialTitles returns the titles of the columns with meter readings, and notes if those leave out meters.
func (s *sheet) dialTitles(c *Consumption) (titles []string) {
	if c.meterCount > len(c.dials) {
		s.notes = append(s.notes, fmt.Sprintf("this file has the start and end readings of only %d of %s", len(c.dials), counted(c.meterCount, "meter")))
	}
	for _, d := range c.dials {
		of := " of " + d.name
		if d.label != "" {
			of += " · " + d.label
		}
		titles = append(titles, withUnit(startTitle+of, c.Display), withUnit(endTitle+of, c.Display), interpolatedTitle+" readings"+of)
	}
	return titles
}

// dialReadings adds three cells: two readings, and which of them are interpolated.
func (s *sheet) dialReadings(start, end figure.Dial) {
	for _, r := range [...]figure.Dial{start, end} {
		if r.Known {
			s.Number(r.Value)
		} else {
			s.Text("")
		}
	}
	switch {
	case start.Interpolated && end.Interpolated:
		s.Text("both")
	case start.Interpolated:
		s.Text("start")
	case end.Interpolated:
		s.Text("end")
	default:
		s.Text("")
	}
}
