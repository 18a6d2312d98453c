package alarm

import (
	"time"

	"github.com/keepmq/keepmq/internal/series"
)

// rateOver is the shortest time that a rate is measured over, in milliseconds.
// Events that arrive in a burst would otherwise look like a jump.
const rateOver = 1000

// A watch applies one rule to one source. It does no I/O and has no clock. Times
// in milliseconds are the readings' own; the others are the server's.
type watch struct {
	standing bool
	settled  int64 // readings up to here were judged before a restart
	last     int64
	value    float64
	heard    time.Time

	base   int64 // the reading that the next rate is measured from; 0: none
	baseAt float64

	since int64     // the first reading of a violation that waits for the delay
	due   time.Time // when it rings if no further reading comes; zero: nothing waits
}

// observe takes a reading, and reports whether the alarm rings or clears.
func (w *watch) observe(r *Rule, x series.Reading, now time.Time) bool {
	if x.Time <= w.settled || x.Time < w.last || x.Text != "" && r.Silent == 0 {
		return false
	}
	w.last, w.value, w.heard = x.Time, x.Value, now
	v := x.Value
	if r.Rate != nil {
		base, elapsed := w.base, x.Time-w.base
		if elapsed < rateOver {
			return false
		}
		v = (x.Value - w.baseAt) * float64(time.Minute.Milliseconds()) / float64(elapsed)
		if w.base, w.baseAt = x.Time, x.Value; base == 0 {
			return false
		}
	}
	switch {
	case w.standing:
		return w.set(r.violated(v, r.Hysteresis))
	case !r.violated(v, 0):
		return w.set(false)
	case w.due.IsZero():
		w.since, w.due = x.Time, now.Add(r.For)
	}
	return x.Time-w.since >= r.For.Milliseconds() && w.set(true)
}

// tick reports whether the alarm rings because time has passed. A value holds
// until the next one; a rate does not.
func (w *watch) tick(r *Rule, now time.Time) bool {
	if r.Silent != 0 {
		return now.Sub(w.heard) >= r.Silent && w.set(true)
	}
	return r.Rate == nil && !w.due.IsZero() && !now.Before(w.due) && w.set(true)
}

func (w *watch) set(standing bool) (changed bool) {
	changed, w.standing, w.due = w.standing != standing, standing, time.Time{}
	return changed
}
