package figure

import (
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Steps divide a period by the clocks of its zone, so their lengths can differ.
type Steps struct {
	Edges  []int64       // the start of each step and the end of the last
	Length time.Duration // the usual one
	Grid   tsdb.Grid     // reads them, or the days of months; it is Exact if a step is cut
}

// Count returns the number of steps.
func (s Steps) Count() int { return len(s.Edges) - 1 }

// From returns the start of the first step.
func (s Steps) From() int64 { return s.Edges[0] }

// To returns the end of the last step.
func (s Steps) To() int64 { return s.Edges[s.Count()] }

// Index returns the step that has a time: -1 before the first, and their count after the last.
func (s Steps) Index(at int64) int {
	i, isEdge := slices.BinarySearch(s.Edges, at)
	if isEdge {
		return i
	}
	return i - 1
}

// Finished returns how many steps are over. The last one of a running period never is.
func (s Steps) Finished(now int64) int {
	if s.IsRunning(now) {
		return min(max(s.Index(now), 0), s.Count()-1)
	}
	return s.Count()
}

// IsRunning reports whether the period ends now or later, so that its last readings are still to come.
// A period that was asked for up to now has ended by the time that it is read, so that gets a minute.
func (s Steps) IsRunning(now int64) bool {
	return now < s.To() || s.Grid.Exact && now < s.To()+time.Minute.Milliseconds()
}

// ShortestStep returns the shortest step in which a period of some length can be read for some devices.
func ShortestStep(length time.Duration, devices int) time.Duration {
	const maxValues = 2_000_000
	for _, step := range []time.Duration{time.Second, 10 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour} {
		steps := int(length / step)
		if steps < history.MaxPoints && (step >= time.Hour || steps*devices < maxValues) {
			return step
		}
	}
	return oneDay
}

// steps returns the steps of a query.
func (q Query) steps() (Steps, error) {
	grid, err := q.grid()
	if err != nil {
		return Steps{}, err
	}
	s := Steps{Length: time.Duration(grid.Step) * time.Millisecond, Grid: grid}
	if q.Months {
		s.Length, s.Grid.Months = 31*oneDay, false
	}
	from, to := q.From.UnixMilli(), q.To.UnixMilli()
	if (to-from)/max(s.Length.Milliseconds(), 1) >= history.MaxPoints {
		return Steps{}, history.ErrTooManyPoints()
	}
	if s.Edges, err = grid.Edges(from, max(to, from+1)); err != nil {
		return Steps{}, err
	}
	s.Edges[0], s.Edges[s.Count()] = from, max(to, from+1)
	return s, nil
}
