package tsdb

import "slices"

// Time-weighted averages
//
// A reading holds until the next one (last observation carried forward), also across the border of a period.
// A period's average is the integral of the held values, divided by the time that they cover. For example:
//
//	readings   1 kW at 0:00, 0:15 and 0:30, then 13 kW every 10 s from 0:45
//	average    (45 min × 1 kW + 15 min × 13 kW) / 60 min = 4 kW, where that of the 93 readings is 12.6 kW
//
// Two exceptions keep it from making data up:
//
//  1. A silence is left out. The reading before it holds only for as long as the one before that did.
//  2. If a device reports about once in a period or less often, there is nothing to average: the period
//     has the value of its one reading.
//
// Both depend only on the readings nearby, so a period has the same average whichever others are asked for.

// Forever is the Hold of a channel that is sent only on change.
const Forever = int64(1) << 48

const (
	// Unless a Hold is given, a silence is an interval longer than shortestSilence, and also longer than silentIntervals times the
	// second longest of the nearIntervals on each side. Using the second longest keeps two outages from hiding each other.
	shortestSilence = hour
	silentIntervals = 4
	nearIntervals   = 16
	// runsAtOnce bounds the memory of a weigher.
	runsAtOnce = 1024
)

// A Weighing has the options of an average by time. Times are in milliseconds.
type Weighing struct {
	Hold  int64 // the longest interval that is no silence; 0: the nearby intervals decide
	From  int64 // earlier readings are somebody else's, and hold for no time
	Until int64 // the present time, beyond which nothing holds
	// Detail is about how many readings of a channel may be read. If the time that is asked for has more, hours that seem
	// evenly filled count by their aggregates, and so do all once Detail is spent. Their periods are Estimated.
	Detail int64
}

// A run is a reading, or the readings of a stored aggregate, which are taken to be evenly spaced.
type run struct {
	at, lastAt  int64   // of its first and its last reading
	inner, last float64 // the average between those times, and the last reading
	count       int64
	estimated   bool // inner may not be the average by time
}

// spacing returns the time between the readings of an aggregate, or 0 for a single reading.
func (r *run) spacing() int64 { return (r.lastAt - r.at) / max(r.count-1, 1) }

// A weight accumulates the values that held in one period.
type weight struct {
	period
	integral    float64 // of their differences from base, so that a steady value stays exact
	base        float64
	covered     int64
	estimated   bool
	first, last run   // of those that start in the period; their count is 0 if there is none
	lead        int64 // the time from the reading before first
}

// A weigher turns the plain averages of one channel into time-weighted averages.
type weigher struct {
	Weighing
	weights []weight // by point
	current int      // the first of the weights that later runs can reach
	runs    []run    // in order: a window on the channel's runs
	done    int      // how many of those have been added to the weights

	pending, ofHour []run // scratch space of read
}

// weigh changes the Sum of each point, so that it is Count times the time-weighted average. A point before
// a period without readings gets a Trace, since its last reading holds during that period.
func (w *weigher) weigh(a *aggregation, points []Point) error {
	if len(points) == 0 {
		return nil
	}
	w.Weighing, w.weights, w.current, w.runs, w.done = *a.cal.Weigh, w.weights[:0], 0, w.runs[:0], 0
	for i := range points {
		w.weights = append(w.weights, weight{period: a.cal.periodOf(points[i].Time)})
	}
	if err := w.read(a, countOf(points)); err != nil {
		return err
	}
	w.integrate(len(w.runs))
	for i := range points {
		p, x := &points[i], &w.weights[i]
		whole := x.period
		if i == 0 || i+1 == len(points) { // it may be cut
			whole = a.cal.wholePeriodOf(p.Time)
		}
		isAlone := p.Count == 1 && w.Hold != Forever && 4*x.lead >= 3*(whole.end-whole.start)
		if x.covered > 0 && !isAlone {
			p.Sum = (x.base + x.integral/float64(x.covered)) * float64(p.Count)
			p.Estimated = x.estimated
		}
		beforeGap := i+1 == len(points) || w.weights[i+1].start > x.end
		afterGap := x.lead > x.first.at-x.start && 10*x.covered < 9*(x.end-x.start)
		if (beforeGap || afterGap) && p.Trace == nil && x.first.count > 0 {
			p.Trace = &Trace{Count: p.Count, FirstAt: x.first.at, LastAt: x.last.lastAt, First: x.first.inner, Last: x.last.last, Unordered: true}
		}
	}
	return nil
}

// add adds the next run. A late reading among the expired readings of an aggregate is left out, because they cannot be separated.
func (w *weigher) add(r run) {
	if r.at < w.From {
		return
	}
	if n := len(w.runs); n > 0 && r.at < w.runs[n-1].lastAt {
		previous := &w.runs[n-1]
		previous.estimated = previous.estimated || r.at > previous.at
		return
	}
	w.runs = append(w.runs, r)
	if len(w.runs) < runsAtOnce {
		return
	}
	const context = nearIntervals + 1
	w.integrate(len(w.runs) - context)
	w.runs = slices.Delete(w.runs, 0, w.done-context)
	w.done = context
}

// integrate adds the runs before an index to the weights.
func (w *weigher) integrate(end int) {
	for ; w.done < end; w.done++ {
		r := &w.runs[w.done]
		w.noteRun(w.done)
		w.hold(r.at, r.lastAt, r.inner, r.estimated)
		w.hold(r.lastAt, r.lastAt+w.holdOf(w.done), r.last, false)
	}
}

// noteRun moves on to the period in which run i starts, and keeps the first and the last run of that.
func (w *weigher) noteRun(i int) {
	r := &w.runs[i]
	for w.current < len(w.weights) && w.weights[w.current].end <= r.at {
		w.current++
	}
	if w.current == len(w.weights) || r.at < w.weights[w.current].start {
		return
	}
	x := &w.weights[w.current]
	if x.first.count == 0 {
		x.first, x.lead = *r, Forever
		if i > 0 {
			x.lead = w.gapAfter(i - 1)
		}
	}
	x.last = *r
}

// hold adds a value that held from one time to another.
func (w *weigher) hold(from, to int64, value float64, estimated bool) {
	to = min(to, w.Until)
	for i := w.current; from < to && i < len(w.weights) && w.weights[i].start < to; i++ {
		x := &w.weights[i]
		overlap := min(to, x.end) - max(from, x.start)
		if overlap <= 0 {
			continue
		}
		if x.covered == 0 {
			x.base = value
		}
		x.integral += (value - x.base) * float64(overlap)
		x.covered += overlap
		x.estimated = x.estimated || estimated
	}
}

// gapAfter returns the time from run i to the next, or Forever for the last.
func (w *weigher) gapAfter(i int) int64 {
	if i+1 == len(w.runs) {
		return Forever
	}
	return w.runs[i+1].at - w.runs[i].lastAt
}

// holdOf returns for how long the last reading of run i holds.
func (w *weigher) holdOf(i int) int64 {
	gap, limit := w.gapAfter(i), w.Hold
	if limit == 0 && gap <= shortestSilence {
		return gap
	}
	if limit == 0 {
		limit = max(shortestSilence, silentIntervals*w.longIntervalNear(i))
	}
	if gap <= limit {
		return gap
	}
	usual := w.runs[i].spacing()
	if usual == 0 && i > 0 {
		usual = w.gapAfter(i - 1)
	}
	if usual == 0 || usual > limit { // it is alone between two silences
		return limit / silentIntervals
	}
	return usual
}

// longIntervalNear returns the second longest of the intervals around the one after run i, or the only one, or 0.
func (w *weigher) longIntervalNear(i int) int64 {
	var longest, second int64
	for j := max(i-nearIntervals, 0); j <= i+nearIntervals && j+1 < len(w.runs); j++ {
		if j == i {
			continue
		}
		interval := max(w.gapAfter(j), w.runs[j].spacing())
		second = max(second, min(interval, longest))
		longest = max(longest, interval)
	}
	if second == 0 {
		return longest
	}
	return second
}
