package unit

import "testing"

func TestEveryQuantityHasAMeasure(t *testing.T) {
	t.Parallel()
	for name, d := range definitions {
		if MeasureOf(name).Size == 0 {
			t.Errorf("%s, a unit of %s, has no measure", name, d.quantity)
		}
	}
}

func TestProductsOfMeasures(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"V", "A", "W"}, {"kV", "mA", "VA"}, {"kW", "h", "kWh"}, {"kvar", "h", "kvarh"}, {"VA", "h", "VAh"}, {"mA", "h", "mAh"}, {"kΩ", "mA", "V"},
		{"kWh", "EUR/kWh", "EUR"}, {"mm", "m²", "L"}, {"L/min", "min", "L"}, {"km/h", "h", "km"}, {"kPa", "L", "J"}, {"N", "m", "J"},
		{"W/m²", "m²", "W"}, {"mg/L", "m³", "g"}, {"kB/s", "s", "kB"}, {"Hz", "s", ""}, {"1/min", "min", ""}, {"K/h", "h", "°C"},
	} {
		a, b, want := MeasureOf(c[0]), MeasureOf(c[1]), MeasureOf(c[2])
		if d := a.Dimension.Times(b.Dimension, 1); !d.Equal(want.Dimension) || !SameSize(a.Size*b.Size, want.Size) {
			t.Errorf("%s × %s is %v %v, want %v", c[0], c[1], a.Size*b.Size, d, want)
		}
	}
}
