package dashboard

import (
	"cmp"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A unitChoice decides in which units a panel, or a column of a table, shows its channels.
type unitChoice struct {
	panel Panel
	shown map[string][]string // the units so far, by channel; under "" if the panel compares all its lines
	first *string             // the unit that the thresholds are in: the panel's, or that of its first value
}

func newUnitChoice(p Panel) *unitChoice { return &unitChoice{panel: p, shown: map[string][]string{}} }

// target returns the unit that a channel's numbers are converted to: the panel's, or else the first of their quantity.
func (u *unitChoice) target(channel, own string) string {
	if _, ok := unit.Between(own, u.panel.Unit); ok || own == "" {
		return u.panel.Unit
	}
	if u.panel.Kind == KindBar || u.panel.Kind == KindConsumption || len(u.panel.Thresholds) > 0 || u.panel.Min != nil || u.panel.Max != nil {
		channel = ""
	}
	for _, earlier := range u.shown[channel] {
		if _, ok := unit.Between(own, earlier); ok {
			return earlier
		}
	}
	u.shown[channel] = append(u.shown[channel], own)
	return own
}

// value returns a reading as the panel shows it.
func (u *unitChoice) value(channel string, display history.Display, last *tsdb.Point) Value {
	target := u.target(channel, display.Unit)
	v := Value{Display: display, Last: last, own: display}
	v.conversion = display.ConversionTo(target) // a channel without a unit is taken to be in the panel's
	if v.conversion.Changes() {
		v.Display.Decimals, v.Display.States = nil, nil // they are for the channel's own unit
	}
	v.Display.Unit = target
	if u.panel.Unit != "" && (!unit.IsKnown(u.panel.Unit) || !unit.IsKnown(target)) {
		v.Display.Unit = u.panel.Unit // it may be another name for it
		if target != u.panel.Unit {
			v.trueUnit = target
		}
	}
	v.Display.Decimals = cmp.Or(u.panel.Decimals, v.Display.Decimals)
	if u.first == nil {
		u.first = new(cmp.Or(u.panel.Unit, target))
	}
	v.OtherUnit = v.Display.Unit != *u.first
	if last != nil && last.Count > 0 {
		v.Last = new(*last)
		convert(v.Last, v.conversion)
		if !v.OtherUnit {
			v.Level = u.panel.Level(v.Last.Mean())
		}
	}
	return v
}

// noteOtherUnit says what a value cannot be converted to, or compared with.
func (u *unitChoice) noteOtherUnit(c *Content, v Value) {
	if v.trueUnit != "" {
		c.note("values in %s are shown as %s without conversion; choose a unit that converts, or rename the channel's unit", v.trueUnit, v.Display.Unit)
	}
	if !v.OtherUnit || v.Last == nil || v.Last.Count == 0 {
		return
	}
	if len(u.panel.Thresholds) > 0 {
		c.note("the thresholds are for values %s, not for those %s", inUnit(*u.first), inUnit(v.Display.Unit))
	}
	if c.Kind == KindBar {
		c.note("bars %s cannot be compared with those %s", inUnit(v.Display.Unit), inUnit(*u.first))
	}
}

func inUnit(name string) string {
	if name == "" {
		return "without a unit"
	}
	return "in " + name
}

// convert changes a number or an aggregate to another unit.
func convert(p *tsdb.Point, c unit.Conversion) {
	if p.Count == 0 || !c.Changes() {
		return
	}
	p.Sum = c.Apply(p.Mean()) * float64(p.Count)
	p.Min, p.Max = c.Apply(p.Min), c.Apply(p.Max)
	p.Residue, p.Trace = 0, nil
}
