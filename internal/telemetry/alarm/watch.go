package alarm

import (
	"math"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// rateOver is the shortest time that a rate is measured over, in milliseconds.
// Events that arrive in a burst would otherwise look like a jump.
const rateOver = 1000

// A watch applies one rule to one source. It does no I/O and has no clock.
type watch struct {
	timeline timeline
	firing   bool
	heard    int64        // when the last reading arrived, current or not
	last     tsdb.Reading // the last one that was judged
	// judged is the arrival up to which readings have changed the stored alarm already.
	// They are seen again after a crash.
	judged int64

	// deferred says that the watch fires, but its alarm is not stored yet, because a backlog may still show its end.
	deferred bool

	// A violation is pending while it waits for the rule's delay.
	pendingSince int64 // by the server's clock; 0: nothing is pending
	pendingFor   int64 // by the readings' times; in a silence, for how long repeats have come
	checkpointed bool  // pendingSince is stored

	base      float64 // the value that the next rate is measured from; for silence, a checksum of the last reading
	hasBase   bool
	sinceBase int64
}

// A transition is an alarm that is raised or clears.
type transition struct {
	firing  bool
	reading *tsdb.Reading // to be quoted; nil for silence
	heard   int64         // the watch's, at that moment
	due     int64         // when it happened, by the device's clock
	crossed bool          // one of a pair that replaces an alarm, because the value has jumped beyond the other limit
}

// A side says which of a rule's limits a value is beyond.
type side int

const (
	noSide side = iota
	highSide
	lowSide
)

// sideOf returns the side of a value if the limits are moved inwards by margin. NaN has no side.
func (r *Rule) sideOf(value, margin float64) side {
	switch {
	case r.Above != nil && value > *r.Above-margin:
		return highSide
	case r.Below != nil && value < *r.Below+margin:
		return lowSide
	}
	return noSide
}

// firingSide returns the side of the standing alarm, if that is known. The last value shows it, because
// the hysteresis is at most half of the range.
func (w *watch) firingSide(r *Rule) side {
	if !w.firing {
		return noSide
	}
	return r.sideOf(w.last.Value, r.Hysteresis)
}

// firingWatch returns a watch whose alarm stands, on a side that its first reading will show.
func firingWatch() watch {
	return watch{firing: true, last: tsdb.Reading{Value: math.NaN()}}
}

// observe judges readings that arrived together.
func (w *watch) observe(r *Rule, event []tsdb.Reading, c *coverage) (all []transition) {
	if r.Silent != 0 && (!w.showsLife(event) || w.isCachedRepeat(r, event[len(event)-1])) {
		return nil
	}
	arrived := event[0].Arrived
	was := w.firing
	w.heard = max(w.heard, arrived)
	if r.Silent != 0 {
		w.last = event[len(event)-1]
		w.noteSignOfLife(r, w.last)
		if w.firing && arrived > w.judged {
			all = append(all, w.set(false))
		}
	} else {
		w.timeline.advance(event, func(s step) { all = w.judge(all, r, s, c) })
	}
	switch {
	case arrived > w.judged:
		w.judged = 0 // so that it cannot hide readings if the server's clock is set back
		return all
	case arrived < w.judged || w.firing == was:
		w.firing = was
		if w.firing {
			w.pendingSince = 0
		}
		return nil
	}
	return all[len(all)-1:] // the stored alarm may have seen only a part of this event
}

// judge appends the transitions that a current reading causes.
func (w *watch) judge(all []transition, r *Rule, s step, c *coverage) []transition {
	w.pendingFor += s.elapsed
	w.sinceBase += s.elapsed
	violated, known := w.test(r, s.Reading)
	if !known {
		return all
	}
	delay := r.For.Milliseconds()
	if w.pendingSince != 0 && !violated && r.Rate == nil {
		// The last value held until now, as far as the server could have heard otherwise.
		if w.pendingFor-c.unheard(s.previous, s.Arrived) >= delay {
			all = append(all, w.fireAfter(delay))
			violated, _ = w.test(r, s.Reading) // now with the hysteresis
		}
	}
	before, now := w.firingSide(r), r.sideOf(s.Value, 0)
	w.last = s.Reading
	switch {
	case before != noSide && now != noSide && now != before:
		// The value has not been within the range, so the delay does not begin again.
		ended, raised := w.set(false), w.set(true)
		ended.crossed, raised.crossed = true, true
		return append(all, ended, raised)
	case w.firing && violated:
		return all
	case w.firing:
		return append(all, w.set(false))
	case !violated:
		w.pendingSince = 0
		return all
	case w.pendingSince == 0:
		w.pendingSince, w.pendingFor = s.Arrived, 0
	}
	if w.pendingFor >= delay {
		return append(all, w.fireAfter(delay))
	}
	if w.timeline.live() {
		w.pendingSince = min(w.pendingSince, s.Arrived-w.pendingFor)
	}
	return all
}

// test reports whether x violates the rule, unless x says nothing about that.
func (w *watch) test(r *Rule, x tsdb.Reading) (violated, known bool) {
	if r.Equals != "" {
		matches := r.matches(x)
		return matches, matches || !isPlaceholder(x)
	}
	if x.Text != "" {
		return false, false
	}
	margin := 0.0
	if w.firing {
		margin = r.Hysteresis
	}
	if r.Rate == nil {
		near, own := r.sideOf(x.Value, margin), w.firingSide(r)
		if own != noSide && near != own { // the hysteresis applies only to the alarm's own limit
			return r.sideOf(x.Value, 0) != noSide, true
		}
		return near != noSide, true
	}
	if w.hasBase && w.sinceBase < rateOver {
		return false, false
	}
	change, elapsed, measured := x.Value-w.base, w.sinceBase, w.hasBase
	w.base, w.hasBase, w.sinceBase = x.Value, true, 0
	if !measured {
		return false, false // a rate needs two readings
	}
	perMinute := change * float64(time.Minute.Milliseconds()) / float64(elapsed)
	return math.Abs(perMinute) > *r.Rate-margin, true
}

// tick raises the alarm if its silence or violation began by cutoff. A value holds until
// the next one; a rate does not.
func (w *watch) tick(r *Rule, cutoff int64) (_ transition, raised bool) {
	switch {
	case w.firing:
	case r.Silent != 0 && w.heard <= cutoff:
		w.firing, w.judged = true, 0
		return transition{firing: true, heard: w.heard}, true
	case r.Rate == nil && w.pendingSince != 0 && w.pendingSince <= cutoff:
		return w.set(true), true
	}
	return transition{}, false
}

// fireAfter raises the alarm of a violation that has lasted for a delay or longer.
func (w *watch) fireAfter(delay int64) transition {
	t := w.set(true)
	t.due -= w.pendingFor - delay
	return t
}

func (w *watch) set(firing bool) transition {
	w.firing, w.pendingSince = firing, 0
	return transition{firing: firing, reading: new(w.last), heard: w.heard, due: w.timeline.time}
}
