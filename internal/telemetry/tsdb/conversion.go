package tsdb

import "math"

// A Conversion turns a number into number × Factor + Offset. Factor is positive, so the order of numbers stays.
type Conversion struct {
	Factor, Offset float64
	// Stamp makes it safe to repeat: a channel applies a conversion only if it has had none with this Stamp or a higher one. It is not 0.
	Stamp int64
}

// Of returns a converted number.
func (c Conversion) Of(v float64) float64 { return c.sum(v, 1) }

// sum converts the sum of n numbers. It divides where it can, because 3 / 1000 is the nearest number to 0.003, and 3 × 0.001 need not be.
func (c Conversion) sum(v float64, n int64) float64 {
	scaled := v * c.Factor
	if divisor := math.Round(1 / c.Factor); divisor > 1 && math.Abs(divisor*c.Factor-1) < 1e-14 {
		scaled = v / divisor
	}
	return tidy(scaled + c.Offset*float64(n))
}

// point converts a reading or an aggregate. A text stays.
func (c Conversion) point(p Point) Point {
	if p.Count == 0 {
		return p
	}
	p.Sum, p.Min, p.Max, p.Residue = c.sum(p.Sum, p.Count), c.Of(p.Min), c.Of(p.Max), 0
	if p.Trace != nil {
		t := *p.Trace
		t.First, t.Last, t.Peaks = c.Of(t.First), c.Of(t.Last), c.sum(t.Peaks, t.Resets)
		p.Trace = &t
	}
	return p
}
