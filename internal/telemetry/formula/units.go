package formula

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/device/jsonata"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A formula reads each input in one unit, and gives its result in one unit. The evaluator converts between those and the units that
// the channels have now, so a formula keeps its meaning when a channel changes from W to kW. Formula.Units states such units.
// Where it states none, they follow from the text:
//
//   - Inputs of one quantity in different units are read in the channel's unit, or else in that of the first. So fan + heater adds
//     500 W and 2 kW to 2.5 kW. This does not apply if the text has the factor between them, as fan / 1000 + heater has.
//   - A formula that neither multiplies nor divides has the unit that its inputs share. Temperatures are exempt, because a
//     difference converts in another way than a temperature.

// Units returns the units in which the formula of a program from CompileOne reads its inputs. The unit of its result is under
// the channel's own name, if it is stated or follows from the inputs. Inputs without a unit are left out.
func (p *Program) Units() map[string]string { return p.formulas[0].units }

// UnitOf returns the unit that a channel has by its type's meanings or by its name, or "".
func UnitOf(meanings reading.Meanings, channel string) string {
	if m := meanings.Of(channel); m != nil && m.Unit != "" {
		return m.Unit
	}
	return unit.InName(channel)
}

// setUnits decides the units of a formula, and sets its conversions.
func (p *Program) setUnits(f *compiled, meanings reading.Meanings) {
	name := p.Channels[f.output]
	stated := meanings[name].Formula.Units
	f.units = map[string]string{}
	var inputs []string // whose values it reads, in the order of the text
	for _, in := range f.inputs {
		if in.metadata || in.Access == jsonata.Since || in.index == f.output {
			continue
		}
		channel := p.Channels[in.index]
		inputs = append(inputs, channel)
		if u := cmp.Or(stated[channel], UnitOf(meanings, channel)); u != "" {
			f.units[channel] = u
		}
	}
	for _, group := range byQuantity(inputs, f.units) {
		f.align(group, stated, cmp.Or(stated[name], UnitOf(meanings, name)))
	}
	if u := cmp.Or(stated[name], f.sharedUnit(inputs)); u != "" {
		f.units[name] = u
	}
	// Units that do not convert give the zero Conversion, which changes nothing.
	f.toChannel, _ = unit.Between(f.units[name], UnitOf(meanings, name))
	for i := range f.inputs {
		if in := &f.inputs[i]; !in.metadata {
			channel := p.Channels[in.index]
			in.conversion, _ = unit.Between(UnitOf(meanings, channel), f.units[channel])
		}
	}
}

// byQuantity groups the channels whose units convert into each other.
func byQuantity(channels []string, units map[string]string) (groups [][]string) {
	for _, channel := range channels {
		if !unit.IsKnown(units[channel]) {
			continue
		}
		i := slices.IndexFunc(groups, func(group []string) bool { return unit.Converts(units[group[0]], units[channel]) })
		if i < 0 {
			groups = append(groups, []string{channel})
			continue
		}
		groups[i] = append(groups[i], channel)
	}
	return groups
}

// align gives one unit to some inputs of one quantity, unless they have one already or the text converts them.
func (f *compiled) align(group []string, stated map[string]string, result string) {
	factors, multiplies := f.expression.Factors()
	first := f.units[group[0]]
	if multiplies && unit.Converts(first, "m") {
		return // a product of lengths is no length: rain in mm times a roof's sides in m gives litres
	}
	differ := false
	for i, a := range group {
		for _, b := range group[:i] {
			c, _ := unit.Between(f.units[a], f.units[b])
			if !c.Changes() {
				continue
			}
			differ = true
			if slices.ContainsFunc(factors, func(x float64) bool { return isStepOf(x, c) }) {
				return
			}
		}
	}
	if !differ {
		return
	}
	target := first
	if unit.Converts(first, result) {
		target = result
	}
	for _, channel := range group {
		f.units[channel] = cmp.Or(stated[channel], target)
	}
}

// isStepOf reports whether multiplying or dividing by x makes a conversion, or one step of it as in / 60 / 60 and * 5 / 9.
func isStepOf(x float64, c unit.Conversion) bool {
	factor, offset := c.Linear()
	factor, x = max(factor, 1/factor), max(x, 1/x)
	isNear := func(a, b float64) bool { return math.Abs(a/b-1) < 0.03 } // as 1.6 is for a mile, and 1000 for 1024
	return isNear(x, factor) || isNear(x*x, factor) || offset != 0 && x == 9
}

// sharedUnit returns the unit of the result if it follows from the inputs, and otherwise "".
func (f *compiled) sharedUnit(inputs []string) string {
	_, multiplies := f.expression.Factors()
	hasSeconds := slices.ContainsFunc(f.inputs, func(in input) bool { return in.Access == jsonata.Since })
	if multiplies || hasSeconds || len(inputs) == 0 {
		return ""
	}
	first := f.units[inputs[0]]
	differs := func(channel string) bool { return !unit.Same(first, f.units[channel]) }
	if !unit.IsKnown(first) || unit.IsTemperature(first) || slices.ContainsFunc(inputs, differs) {
		return ""
	}
	return first
}

// converted returns a formula's value in another unit, if it is a number.
func converted(v any, c unit.Conversion) any {
	if !c.Changes() {
		return v
	}
	switch v := v.(type) {
	case float64:
		return c.Apply(v)
	case json.Number:
		n, _ := v.Float64() // it has only digits
		return c.Apply(n)
	}
	return v
}

// DescribeUnits writes Formula.Units for people, as in "fan in W, total in kW".
func DescribeUnits(units map[string]string) string {
	var parts []string
	for channel, u := range units {
		parts = append(parts, channel+" in "+u)
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

// UnlikeTerms returns two inputs of a program from CompileOne that its formula only adds or subtracts, although their units do not convert.
func (p *Program) UnlikeTerms(text string) (a, b string, found bool) {
	f := p.formulas[0]
	if strings.ContainsAny(text, "*/%<>=?$&,;") || strings.Contains(text, " and ") || strings.Contains(text, " or ") {
		return "", "", false
	}
	groups := byQuantity(p.Channels[1:], f.units)
	if len(groups) < 2 {
		return "", "", false
	}
	return groups[0][0], groups[1][0], true
}
