package tsdb

import "slices"

// Restarted is Within for a running total: in each period, it counts from the last number before that period.
func Restarted(v View, periods []Span) (View, error) {
	r := restartedView{}
	for _, p := range periods {
		before, err := v.Aggregate(p.From, p.From, Grid{Step: 1, Before: 1}, 1)
		if err != nil {
			return nil, err
		}
		start := restart{at: p.From}
		if len(before) > 0 {
			start.zero = before[0].Sum
		}
		r.starts = append(r.starts, start)
	}
	r.View = v
	return Within(r, periods), nil
}

// A restart has the number that counts as 0 from a time on.
type restart struct {
	at   int64
	zero float64
}

// A restartedView subtracts from the numbers of a view. It relies on Within, which asks only about one period at a time.
type restartedView struct {
	View
	starts []restart
}

func (r restartedView) zeroAt(at int64) (zero float64) {
	for _, start := range r.starts {
		if start.at <= at {
			zero = start.zero
		}
	}
	return zero
}

// lowered returns p with zero subtracted from each of its numbers.
func lowered(p Point, zero float64) Point {
	if p.Weight != nil && zero != 0 {
		w := *p.Weight
		w.Average, w.Last, w.Opening = tidy(w.Average-zero), tidy(w.Last-zero), tidy(w.Opening-zero)
		p.Weight = &w
	}
	if p.Count == 0 || zero == 0 {
		return p
	}
	p.Sum, p.Min, p.Max, p.Residue = tidy(p.Sum-zero*float64(p.Count)), tidy(p.Min-zero), tidy(p.Max-zero), 0
	if p.Trace != nil {
		t := *p.Trace
		t.First, t.Last, t.Peaks = tidy(t.First-zero), tidy(t.Last-zero), t.Peaks-zero*float64(t.Resets)
		p.Trace = &t
	}
	return p
}

func (r restartedView) lowerAll(points []Point) []Point {
	points = slices.Clone(points)
	for i, p := range points {
		points[i] = lowered(p, r.zeroAt(p.Time))
	}
	return points
}

// Readings implements View.
func (r restartedView) Readings(from, to int64, fn func([]Point) error) error {
	return r.View.Readings(from, to, func(points []Point) error { return fn(r.lowerAll(points)) })
}

// Aggregate implements View.
func (r restartedView) Aggregate(from, to int64, grid Grid, limit int) ([]Point, error) {
	points, err := r.View.Aggregate(from, to, grid, limit)
	return r.lowerAll(points), err
}

// Last implements View.
func (r restartedView) Last() (Point, bool, error) {
	last, ok, err := r.View.Last()
	return lowered(last, r.zeroAt(last.Time)), ok, err
}

// Live implements View.
func (r restartedView) Live() (Reading, bool, error) {
	live, ok, err := r.View.Live()
	if zero := r.zeroAt(live.Time); live.Text == "" && zero != 0 {
		live.Value, live.Residue = tidy(live.Value-zero), 0
	}
	return live, ok, err
}
