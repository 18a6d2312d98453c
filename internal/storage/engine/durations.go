package engine

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// spans are four for each doubling, from a microsecond to more than an hour.
const spans = 4 * 32

// Durations counts how long something took, to a quarter. The zero Durations is empty.
type Durations struct{ of [spans]atomic.Uint64 }

// Add counts one.
func (d *Durations) Add(took time.Duration) { d.of[spanOf(took)].Add(1) }

// spanOf returns the span in which a time lies, and end the longest of it.
func spanOf(d time.Duration) int {
	us := uint64(max(d.Microseconds(), 1)) << 2 // so that the first doubling has quarters too
	n := bits.Len64(us) - 3                     // doublings
	return min(n*4+int(us>>n&3), spans-1)
}

func endOf(span int) time.Duration {
	return time.Duration(5+span%4) << (span / 4) * time.Microsecond / 4
}

// A Tally is what Durations had counted at one moment.
type Tally [spans]uint64

// Tally returns what was counted until now.
func (d *Durations) Tally() Tally {
	var t Tally
	for i := range t {
		t[i] = d.of[i].Load()
	}
	return t
}

// Within returns in which time as many of a hundred were done of those counted since
// before, or 0 if there were none.
func (t Tally) Within(before Tally, percent uint64) time.Duration {
	var all, seen uint64
	for i := range t {
		all += t[i] - before[i]
	}
	for i := range t {
		if seen += t[i] - before[i]; seen > 0 && seen*100 >= all*percent {
			return endOf(i)
		}
	}
	return 0
}

// Advance adds what one source has counted between before and now. If a count went
// down, the source has restarted, and all of now is added.
func (t *Tally) Advance(before, now Tally) {
	for i := range now {
		if now[i] < before[i] {
			before = Tally{}
		}
	}
	for i := range now {
		t[i] += now[i] - before[i]
	}
}
