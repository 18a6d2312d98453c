package alarm

import (
	"math"
	"slices"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Times and durations in this package's arithmetic are milliseconds.
const (
	// clockSlack is how far a reading's time may be from its arrival and still count as
	// "now". It has room for times in whole seconds and for the network.
	clockSlack = 2000
	// maxCorrectionSlack is the largest slack that is allowed for a clock that has just been corrected.
	maxCorrectionSlack = 30_000
	// paceSpan is how long a clock must be seen to keep pace with the server's.
	paceSpan = 2000
	// backlogAge is the age from which a reading is assumed to have waited for a connection.
	backlogAge = 10_000
	// batchSpan replaces backlogAge within an event that reaches the present. Devices that collect readings for a while send such events.
	batchSpan = 300_000
	// pauseUnit lets a byte hold any pause up to batchSpan.
	pauseUnit = 2000
	// maxHeld limits the readings in timeline.held.
	maxHeld = 256
)

// A pace compares how fast a device's times advance with how fast its readings arrive. A
// wrong clock advances as fast as the server's. An upload of old readings advances faster.
type pace struct {
	time, arrived int64 // of the reading that others are compared with
	steady        bool  // the clock has kept pace for paceSpan
}

// follow takes the newest reading of an event, and reports whether it keeps pace.
func (p *pace) follow(x tsdb.Reading) bool {
	own, real := x.Time-p.time, x.Arrived-p.arrived
	tolerance := 1000 + real/10
	if p.arrived == 0 || own < 0 || own > real+tolerance || own < real-tolerance {
		*p = pace{time: x.Time, arrived: x.Arrived}
		return false
	}
	if real >= paceSpan {
		*p = pace{time: x.Time, arrived: x.Arrived, steady: true}
	}
	return true
}

// A step is a current reading, and how it follows the one before.
type step struct {
	tsdb.Reading
	elapsed  int64 // since the reading before, corrected for jumps of the device's clock
	previous int64 // when the reading before arrived
}

// A timeline separates the current readings of one channel from those that are uploaded late.
//
// A reading is current if it is not older than the last current one. An older one is current too if the
// device's clock was set back. That is certain at once if the clock was ahead and is now correct.
// Otherwise it becomes clear when older readings keep pace, with no newer one between them.
type timeline struct {
	time, arrived int64 // of the last current reading; 0: none
	untimed       bool  // it had no time of its own
	pace          pace
	pause         uint8 // the last pause of a second or more between arrivals, in pauseUnit
	resumed       bool  // the present event has ended a much longer pause

	held     []tsdb.Reading // older readings that have kept pace so far
	heldPace pace
}

// advance takes the readings that arrived together, and calls visit with the current ones.
func (t *timeline) advance(event []tsdb.Reading, visit func(step)) {
	if t.visitCurrent(event, visit) {
		t.held, t.heldPace = nil, pace{}
		t.pace.follow(tsdb.Reading{Time: t.time, Arrived: t.arrived})
		return
	}
	t.hold(event)
	if !t.heldPace.steady {
		return
	}
	first := t.held[0]
	t.accept(first, max(first.Arrived-t.arrived, 0), visit)
	t.visitCurrent(t.held[1:], visit)
	t.pace, t.held, t.heldPace = t.heldPace, nil, pace{}
}

func (t *timeline) visitCurrent(readings []tsdb.Reading, visit func(step)) (found bool) {
	for _, x := range readings {
		if t.isCurrent(x) {
			t.accept(x, t.elapsed(x), visit)
			found = true
		}
	}
	return found
}

func (t *timeline) accept(x tsdb.Reading, elapsed int64, visit func(step)) {
	s := step{Reading: x, elapsed: elapsed, previous: t.arrived}
	if pause := x.Arrived - t.arrived; t.arrived != 0 && pause >= 1000 {
		t.resumed = t.pause != 0 && pause > longerPause*pauseUnit*int64(t.pause)+backlogAge
		t.pause = uint8(min(pause/pauseUnit+1, math.MaxUint8))
	}
	t.time, t.arrived, t.untimed = x.Time, x.Arrived, x.Arrival
	visit(s)
}

// hold keeps older readings for as long as they may come from a clock that was set back.
func (t *timeline) hold(event []tsdb.Reading) {
	newest := event[len(event)-1]
	if !t.heldPace.follow(newest) {
		t.held = append(t.held[:0], newest)
		return
	}
	t.held = append(t.held, event[max(len(event)-maxHeld, 0):]...)
	t.held = slices.Delete(t.held, 0, max(len(t.held)-maxHeld, 0))
}

func (t *timeline) isCurrent(x tsdb.Reading) bool {
	if x.Time >= t.time || x.Arrival {
		return true
	}
	// The last reading was taken no later than it arrived, whatever its clock said.
	// The larger the clock's error was, the more slack the clock gets now.
	var slack int64
	switch ahead := t.time - t.arrived; {
	case t.untimed:
		slack = maxCorrectionSlack
	case ahead > clockSlack:
		slack = min(max(ahead/4, clockSlack), maxCorrectionSlack)
	default:
		return false
	}
	return x.Time >= t.arrived-slack && x.Time <= x.Arrived+slack
}

// late returns the readings of an event that are older than one before them. It changes nothing.
func (t *timeline) late(event []tsdb.Reading) (late []tsdb.Reading) {
	after := timeline{time: t.time, arrived: t.arrived, untimed: t.untimed}
	for _, x := range event {
		if after.isCurrent(x) {
			after.time, after.arrived, after.untimed = x.Time, x.Arrived, x.Arrival
		} else {
			late = append(late, x)
		}
	}
	return late
}

// isBehind reports whether the last current reading was old when it arrived. A clock that keeps pace is believed, however wrong it is.
func (t *timeline) isBehind() bool { return !t.pace.steady && t.arrived-t.time > backlogAge }

// isBacklog reports whether a time up to that of the last current reading belongs to an upload of the past.
func (t *timeline) isBacklog(at int64) bool {
	return t.isBehind() || t.time-at > batchSpan || t.resumed && t.time-at > backlogAge
}

// live reports whether the last current reading was sent when it was taken.
func (t *timeline) live() bool { return t.pace.steady || t.time >= t.arrived-clockSlack }

// elapsed returns the time from the last current reading to x, which is current.
func (t *timeline) elapsed(x tsdb.Reading) int64 {
	own, real := x.Time-t.time, max(x.Arrived-t.arrived, 0)
	switch {
	case t.arrived == 0:
		return 0
	case own < 0: // the clock was set back
		return min(max(x.Time-t.arrived, 0), real)
	case x.Arrived != t.arrived && t.live() && own > real+clockSlack: // the clock was set forward
		return real
	}
	return own
}
