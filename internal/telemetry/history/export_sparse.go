package history

import (
	"math"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A stored aggregate knows its first and its last number, with their times. So a day (UTC) with up to
// sparseReadings numbers loses none of them as it expires, which suits meters that are read by hand.
const sparseReadings = 2

// ReadingsWithSparse is tsdb.View.Readings that also has the expired readings of sparse days, to the millisecond.
func ReadingsWithSparse(v tsdb.View, from, to int64, fn func([]tsdb.Point) error) error {
	sparse, err := sparseBetween(v, from, min(to, time.Now().UnixMilli()-dayMillis)) // readings are kept for a day at least
	if err != nil {
		return err
	}
	err = v.Readings(from, to, func(points []tsdb.Point) error {
		if len(points) == 0 || len(sparse) == 0 {
			return fn(points)
		}
		var merged []tsdb.Point
		for _, p := range points {
			for ; len(sparse) > 0 && sparse[0].Time <= p.Time; sparse = sparse[1:] {
				if sparse[0].Time < p.Time { // or else it has not expired
					merged = append(merged, sparse[0])
				}
			}
			merged = append(merged, p)
		}
		return fn(merged)
	})
	if err != nil || len(sparse) == 0 {
		return err
	}
	return fn(sparse)
}

// sparseBetween returns the numbers of the sparse days in a period, whether they have expired or not.
func sparseBetween(v tsdb.View, from, to int64) (all []tsdb.Point, _ error) {
	if from >= to {
		return nil, nil
	}
	days, err := v.Aggregate(from, to, tsdb.Grid{Step: dayMillis}, MaxPoints)
	if err != nil {
		return nil, err
	}
	// A trace needs a day's finest data, so only the runs of sparse days are read again.
	for len(days) > 0 {
		n := slices.IndexFunc(days, func(p tsdb.Point) bool { return p.Count > sparseReadings })
		if n < 0 {
			n = len(days)
		}
		if n > 0 {
			traced, err := v.Aggregate(days[0].Time, days[n-1].Time+dayMillis, tsdb.Grid{Step: dayMillis, Traced: true}, MaxPoints)
			if err != nil {
				return nil, err
			}
			for _, day := range traced {
				all = append(all, sparseReadingsOf(day)...)
			}
		}
		days = days[min(n+1, len(days)):]
	}
	return slices.DeleteFunc(all, func(p tsdb.Point) bool { return p.Time < from || p.Time >= to }), nil
}

// sparseReadingsOf returns all numbers of a day's traced aggregate, or nil if they cannot be recovered exactly.
func sparseReadingsOf(day tsdb.Point) []tsdb.Point {
	const exactIntegers = 1 << 53 // an aggregate rounds longer ones
	t := day.Trace
	if t == nil || day.Count > sparseReadings || math.Max(-day.Min, day.Max) >= exactIntegers {
		return nil
	}
	first := tsdb.Reading{Time: t.FirstAt, Value: t.First}
	last := tsdb.Reading{Time: t.LastAt, Value: t.Last}
	switch {
	case day.Count == 1:
		return []tsdb.Point{first.Point()}
	case first.Time == last.Time: // a trace keeps one number of each millisecond
		return nil
	}
	return []tsdb.Point{first.Point(), last.Point()}
}
