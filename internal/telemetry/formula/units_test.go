package formula

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestUnitsAreConverted(t *testing.T) {
	t.Parallel()
	inputs := map[string]struct {
		unit  string
		value float64
	}{
		"fan": {"W", 500}, "lamp": {"W", 100}, "heater": {"kW", 2}, "stove_kw": {"", 3}, "plain": {"", 7}, "inside": {"°C", 20}, "floor": {"°C", 18},
		"outside": {"°F", 50}, "run": {"h", 1}, "idle": {"s", 1800}, "rain": {"mm", 2}, "side": {"m", 10},
	}
	for _, c := range []struct {
		text, unit string
		stated     map[string]string
		want       float64
	}{
		{"fan + heater", "kW", nil, 2.5},
		{"fan + heater", "", nil, 2500},
		{"fan + heater", "MW", nil, 0.0025},
		{"fan + stove_kw", "kW", nil, 3.5},
		{"(fan + heater) / 2", "kW", nil, 1.25},
		{"fan / heater * 100", "%", nil, 25},
		{"fan > heater", "", nil, 0},
		{"fan / 1000 + heater", "kW", nil, 2.5},
		{"0.001 * fan + heater", "kW", nil, 2.5},
		{"fan + lamp", "kW", nil, 0.6},
		{"(fan + lamp) / 1000", "kW", nil, 0.6},
		{"fan + plain", "kW", nil, 507},
		{"fan > 100", "kW", nil, 1},
		{"($previous(x) ?? 0) + fan", "kW", nil, 1.5},
		{"inside - outside", "°C", nil, 10},
		{"inside - (outside - 32) * 5 / 9", "°C", nil, 10},
		{"inside - floor", "°F", nil, 2},
		{"run + idle", "h", nil, 1.5},
		{"run + idle / 60 / 60", "h", nil, 1.5},
		{"rain * side * side", "L", nil, 200},
		{"heater > 1500", "", map[string]string{"heater": "W"}, 1},
		{"plain * 100", "kW", map[string]string{"x": "W"}, 0.7},
	} {
		meanings := reading.Meanings{"x": {Unit: c.unit, Formula: &reading.Formula{Text: c.text, Units: c.stated}}}
		var moment []tsdb.Reading
		for channel, in := range inputs {
			meanings[channel] = &reading.Meaning{Unit: in.unit}
			moment = append(moment, tsdb.Reading{Name: tsdb.Name{Channel: channel}, Time: 2000, Value: in.value})
		}
		p := require.Value(CompileOne(meanings, "x"))
		d := Device{Latest: make([]Sample, len(p.Channels))}
		d.Latest[0] = Sample{Time: 1000, Exists: true, Number: 1}
		if got := new(Evaluator).Compute(p, &d, moment)[0]; got.Gap != nil || got.Number != c.want {
			t.Errorf("%s in %q is %v (%v), want %v", c.text, c.unit, got.Number, got.Gap, c.want)
		}
	}
}
