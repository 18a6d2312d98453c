package formula

import (
	"math"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// IsTotal reports whether a program from CompileOne adds to its own previous value. Running hours do; a moving average or a running
// maximum does not. It computes one moment after a very low and after a very high value, and compares the results.
func (p *Program) IsTotal() bool {
	if !p.Accumulates() {
		return false
	}
	const far = 1e9
	low, high := p.resultAfter(-far), p.resultAfter(far)
	return math.Abs(high-low-2*far) < 1
}

// resultAfter returns the value that follows a previous one if all inputs rise from 1 to 2 in a second, or NaN.
func (p *Program) resultAfter(previous float64) float64 {
	const before, now = 1000, 2000
	d := Device{Latest: []Sample{{Time: before, Exists: true, Number: previous}}}
	for range p.Metadata {
		d.Metadata = append(d.Metadata, 1.0)
	}
	var moment []tsdb.Reading
	for _, channel := range p.Channels[1:] {
		d.Latest = append(d.Latest, Sample{Time: before, Exists: true, Number: 1})
		moment = append(moment, tsdb.Reading{Name: tsdb.Name{Channel: channel}, Time: now, Value: 2})
	}
	if len(moment) == 0 {
		return math.NaN()
	}
	results := new(Evaluator).Compute(p, &d, moment)
	if len(results) == 0 || results[0].Gap != nil {
		return math.NaN()
	}
	return results[0].Number
}
