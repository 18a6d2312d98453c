package formula

import (
	"cmp"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Times, in milliseconds, for judging a channel whose type does not say how often it reports.
const (
	shortestAge = int64(20 * time.Minute / time.Millisecond)
	// longestPause is the longest time between two readings that counts as a rhythm: an hour, and some delay.
	longestPause = int64(65 * time.Minute / time.Millisecond)
	// shortestSpan is the least time between two arrivals that says anything about their readings.
	shortestSpan = 1000
	// rhythmPauses is how many pauses are needed to establish a rhythm. A device may send twice when it starts.
	rhythmPauses = 3
)

// LongestDefaultAge is the longest time after which such a channel's reading becomes stale.
const LongestDefaultAge = time.Duration(longestPause) * time.Millisecond * 5 / 2

// A Sample is one reading, with what is known of those before it. The zero Sample stands for none.
type Sample struct {
	Time    int64 // Unix milliseconds
	Nanos   int32
	Residue int16
	Exists  bool
	Queued  bool // it came so soon after the one before it that both seem to have waited
	Number  float64
	Text    string

	// Order tells the messages of one millisecond apart, and is the same for the readings of one message.
	Order int64
	// FailedAt, unless it is 0, is the time of a later reading that was bad.
	FailedAt int64
	// Pause is the last pause of a second or more between two readings, and Usual follows those pauses slowly. They are 0 at first.
	Pause, Usual int64
	// Longest is the longest recent pause, and Pauses counts the pauses up to rhythmPauses.
	Longest, Pauses int32
}

// SampleOf returns the sample of a stored reading.
func SampleOf(p tsdb.Point) Sample {
	return Sample{Time: p.Time, Nanos: p.Nanos, Residue: p.Residue, Exists: true, Number: p.Sum, Text: p.Text}
}

// OrderOf returns the Order of a stored reading that arrived at some time. It leaves room for later messages of that millisecond.
func OrderOf(arrived int64) int64 { return arrived << 10 }

// String returns the value, or "" for none.
func (s Sample) String() string {
	if !s.Exists {
		return ""
	}
	return reading.Value{Number: s.Number, Residue: s.Residue, Text: s.Text}.String()
}

// FollowedBy returns the channel's next sample, with the rhythm so far. next may be a sample that has only FailedAt.
func (s Sample) FollowedBy(next Sample) Sample {
	if !next.Exists {
		s.FailedAt = max(s.FailedAt, next.FailedAt)
		return s
	}
	if s.FailedAt > next.Time {
		next.FailedAt = s.FailedAt
	}
	if !s.Exists {
		return next
	}
	span := next.Time - s.Time
	next.Pause, next.Usual, next.Queued = cmp.Or(s.Pause, 1), s.Usual, s.isSoon(span)
	next.Longest, next.Pauses = s.Longest, min(s.Pauses+1, rhythmPauses)
	if span < shortestSpan {
		return next
	}
	recent := span
	if span > longestPause { // a silence
		recent = longestPause * 2 / 5
	}
	next.Longest = max(int32(recent), s.Longest-s.Longest/10)
	next.Pause, next.Usual = span, span
	if s.Usual != 0 { // neither an outage nor the burst after it may be mistaken for the rhythm
		next.Usual = min(max(span, s.Usual-s.Usual/20), 2*s.Usual)
	}
	return next
}

// defaultAge returns after how many milliseconds the reading is stale. That allows for one reading that is lost.
func (s Sample) defaultAge() int64 {
	age := max(shortestAge, int64(s.Longest)*5/2)
	if s.Pauses < rhythmPauses {
		return max(age, longestPause)
	}
	return age
}

// isSoon reports whether a message that arrives some milliseconds after this one has probably waited.
func (s Sample) isSoon(span int64) bool { return span < shortestSpan || span < s.Usual/3 }

func (s Sample) hasValueOf(other Sample) bool {
	return s.Exists == other.Exists && s.Number == other.Number && s.Residue == other.Residue && s.Text == other.Text
}

// isNewerThan reports whether s is from a later message than another sample, which may be none.
func (s Sample) isNewerThan(other Sample) bool {
	return s.Exists && (!other.Exists || cmp.Or(cmp.Compare(s.Time, other.Time), cmp.Compare(s.Order, other.Order)) > 0)
}

// FailureChannel returns the channel that has a 1 for each bad reading of a formula's input. This way the history also
// records bad readings, for use after a restart and for computing the past.
func FailureChannel(input string) string { return input + ".failed" }
