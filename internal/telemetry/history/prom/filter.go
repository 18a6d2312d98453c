package prom

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A threshold is a comparison with a number, as in celsius < 85.
type threshold struct {
	passes  func(reading float64) bool
	favours string // "max" or "min": the extreme that passes if any reading does
}

// A filter is the thresholds that a reading must pass to count in the aggregate of its step.
//
// The readings that pass are an interval. So a step's minimum and maximum mostly show that all or none
// of its readings pass, and only the other steps are read again, reading by reading.
type filter []threshold

// neededFor returns the filter, or nil if comparing an aggregate gives the same result as comparing its readings.
func (f filter) neededFor(aggregate string) filter {
	if slices.ContainsFunc(f, func(t threshold) bool { return t.favours != aggregate }) {
		return f
	}
	return nil
}

func (f filter) passes(reading float64) bool {
	return !slices.ContainsFunc(f, func(t threshold) bool { return !t.passes(reading) })
}

// divides reports whether some readings of an aggregate may pass, and others not. If it does not,
// comparing any value between the minimum and the maximum gives the result for all of them.
func (f filter) divides(p tsdb.Point) bool {
	if f.passes(p.Min) && f.passes(p.Max) {
		return false
	}
	return !slices.ContainsFunc(f, func(t threshold) bool { return !t.passes(p.Min) && !t.passes(p.Max) })
}

// boundedMean is the average without the rounding error that could take it across a threshold.
func boundedMean(p tsdb.Point) float64 { return min(max(p.Mean(), p.Min), p.Max) }

// filterBatch is about how many readings are read again at a time.
const filterBatch = 20_000

// applyFilter takes the readings that do not pass out of the steps that the sampling's filter divides. It changes steps in place.
func (s *source) applyFilter(ctx context.Context, how sampling, c history.Channel, steps []tsdb.Point) ([]tsdb.Point, error) {
	if how.filter == nil {
		return steps, nil
	}
	for rest := steps; ; {
		first := slices.IndexFunc(rest, how.filter.divides)
		if first < 0 {
			return slices.DeleteFunc(steps, func(p tsdb.Point) bool { return p.Count == 0 }), nil
		}
		rest = rest[first:]
		n, count := 1, rest[0].Count
		for ; n < len(rest) && count+rest[n].Count <= filterBatch; n++ {
			count += rest[n].Count
		}
		from, to := rest[0].Time, rest[n-1].Time+how.window
		readings, err := s.read(ctx, c, from, to, tsdb.Grid{Step: 1, Origin: from})
		if err != nil {
			return nil, err
		}
		for i, step := range rest[:n] {
			end := 0
			for end < len(readings) && readings[end].Time < step.Time+how.window {
				end++
			}
			if how.filter.divides(step) {
				rest[i] = s.filterStep(how.filter, step, readings[:end])
			}
			readings = readings[end:]
		}
		rest = rest[n:]
	}
}

// filterStep returns the aggregate of those readings of a step that pass. Expired readings come as their stored aggregates.
func (s *source) filterStep(f filter, step tsdb.Point, readings []tsdb.Point) tsdb.Point {
	var passed tsdb.Point
	var found int64
	for _, p := range readings {
		if p.Time < step.Time {
			continue
		}
		found += p.Count
		if !f.divides(p) {
			if f.passes(p.Min) {
				passed = passed.Plus(p)
			}
			continue
		}
		known := []float64{p.Min, p.Max}
		if p.Count > 2 {
			s.warn(warnInside)
			known = append(known, boundedMean(p))
		}
		for _, v := range known {
			if f.passes(v) {
				passed = passed.Plus(tsdb.Point{Sum: v, Min: v, Max: v, Count: 1})
			}
		}
	}
	if found != step.Count {
		s.warn(warnInside) // a stored aggregate lies across the step's border
	}
	passed.Time = step.Time
	return passed
}
