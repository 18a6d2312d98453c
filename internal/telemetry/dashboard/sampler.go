package dashboard

import (
	"math"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// wholeShare is the share of a step that a device must cover to count for the whole step.
const wholeShare = 0.98

// A sampler finds the value of a device in each step.
type sampler struct {
	Steps
	perStep  string
	weighted bool  // the points are averages by time
	until    int64 // no value is carried beyond this

	estimated   bool  // some last value is estimated
	approximate bool  // some time-weighted average is approximate
	earliest    int64 // no value of the latest device is from before this time; never if it had none
	own, held   tsdb.Point
	share       float64 // the share of its step that the latest time-weighted average covers
}

// each calls fn for the steps in which a device has a value: the step's own value or else, unless the device is silent by the
// step's end, the last earlier one. points were read with the grid of choosePoints. The value is the Mean of fn's point.
func (s *sampler) each(points []tsdb.Point, silence int64, to unit.Conversion, fn func(step int, p *tsdb.Point, reported bool)) {
	before, points, _ := tsdb.SplitOutside(points, s.from())
	heldUntil := -never
	s.earliest = never
	if n := len(before); n > 0 {
		s.held, heldUntil = number(to.Apply(before[n-1].Sum)), before[n-1].Time+silence
	}
	for i := range s.count() {
		start, end := s.Edges[i], s.Edges[i+1]
		s.own.Count, s.share = 0, 1
		for ; len(points) > 0 && points[0].Time < end; points = points[1:] {
			s.own = s.own.Plus(points[0])
		}
		if s.own.Count == 0 {
			if start < s.until && min(end, s.until) <= heldUntil {
				if s.earliest == never {
					s.earliest = before[len(before)-1].Time
				}
				fn(i, &s.held, false)
			}
			continue
		}
		trace := s.own.Trace
		s.noteOwn(start, before, silence)
		if s.weighted && silence != never && trace != nil && s.own.Count > 1 {
			spacing := (trace.LastAt - trace.FirstAt) / (s.own.Count - 1)
			share := float64(trace.LastAt-trace.FirstAt+spacing) / float64(max(min(end, s.until)-start, 1))
			if share < wholeShare && share > 0 && end-start-(trace.LastAt-trace.FirstAt) > 2*spacing {
				s.share = share
			}
		}
		convert(&s.own, to)
		last := s.own.Mean()
		if trace != nil {
			last = to.Apply(trace.Last)
			beganWithHeld := silence == never && heldUntil > 0 && trace.FirstAt > start
			if beganWithHeld && (s.perStep == Min || s.perStep == Max) {
				s.own.Min, s.own.Max = min(s.own.Min, s.held.Sum), max(s.own.Max, s.held.Sum)
			}
		}
		if s.perStep == lastNumber && s.own.Min != s.own.Max && (trace == nil || trace.LastAt >= end) {
			s.estimated = true
		}
		s.reduce(last)
		fn(i, &s.own, true)
		s.held, heldUntil = number(last), end+silence
	}
}

// noteOwn prepares the aggregate of the step with a start, and notes how far back its values reach.
func (s *sampler) noteOwn(start int64, before []tsdb.Point, silence int64) {
	from := max(start, s.own.Time)
	if n := len(before); n > 0 && (silence == never || s.weighted && before[n-1].Time+unknownSilence >= start) {
		from = before[n-1].Time // that reading holds into the step
	}
	s.earliest = min(s.earliest, from)
	if s.weighted {
		average := s.own.WeightedMean()
		s.own.Min, s.own.Max = min(s.own.Min, average), max(s.own.Max, average) // or Mean would cut it off
		s.approximate = s.approximate || s.own.Estimated
	}
}

// reduce sets the mean of a step's own aggregate to the value that the line shows for that step.
func (s *sampler) reduce(last float64) {
	switch s.perStep {
	case Min:
		s.own = number(s.own.Min)
	case Max:
		s.own = number(s.own.Max)
	case Sum:
		s.own = number(tidy(s.own.Sum))
	case lastNumber:
		s.own.Sum, s.own.Count = last, 1
	}
}

func number(v float64) tsdb.Point { return tsdb.Point{Sum: v, Min: v, Max: v, Count: 1} }

// tidy removes the noise that sums and differences leave in decimal fractions, as in 0.30000000000000004.
func tidy(v float64) float64 {
	if rounded := math.Round(v*1e6) / 1e6; math.Abs(rounded-v) <= math.Abs(v)*1e-8 {
		return rounded
	}
	return v
}
