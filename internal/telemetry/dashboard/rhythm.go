package dashboard

import (
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Times are in milliseconds here.
const (
	// rhythmReadings is how many readings are used to estimate how often a device reports.
	rhythmReadings = 16
	// A device is silent after so many of its intervals, and not before minSilence.
	missedReports = history.MissedReports
	minSilence    = history.MinSilence
	// unknownSilence is for a device with a single reading.
	unknownSilence = int64(time.Hour / time.Millisecond)
	// never is longer than any period, and later than any reading.
	never = tsdb.Forever
)

// statedSilence returns the time after which a channel is silent according to its type, or 0.
func statedSilence(m *reading.Meaning) int64 { return history.StatedSilence(m) }

// silenceOf estimates the time after which a device is silent, from its readings and its aggregates of one step.
func silenceOf(points []tsdb.Point, step int64) int64 {
	intervals := make([]int64, 0, 64)
	for i := 1; i < len(points); i++ {
		earlier, later := &points[i-1], &points[i]
		interval := later.Time - earlier.Time
		switch {
		case earlier.Outside != later.Outside:
			interval = max(interval, step/max(earlier.Count, later.Count))
		case interval < 2*step:
			interval /= earlier.Count
		}
		intervals = append(intervals, interval)
	}
	if len(intervals) == 0 {
		return unknownSilence
	}
	return max(missedReports*usualInterval(intervals), minSilence)
}

// usualInterval sorts intervals and returns their 90th percentile. This ignores an outage, but allows for an irregular sender.
func usualInterval(intervals []int64) int64 {
	slices.Sort(intervals)
	return intervals[(len(intervals)-1)*9/10]
}

func intervalsOf(points []tsdb.Point) (intervals []int64) {
	for i := 1; i < len(points); i++ {
		intervals = append(intervals, points[i].Time-points[i-1].Time)
	}
	return intervals
}

// maxGap returns the longest time between two points of a line that is no outage.
func maxGap(points []tsdb.Point, step int64) int64 {
	if len(points) < 2 {
		return missedReports * step
	}
	return missedReports * usualInterval(intervalsOf(points))
}

// seemsOnChange guesses whether the last readings before a time were sent only because the value had changed:
// none repeats the previous one, they have no regular interval, and one stayed unchanged for more than an hour.
func seemsOnChange(readings []tsdb.Point, until int64) bool {
	if len(readings) == 0 {
		return false
	}
	for i := 1; i < len(readings); i++ {
		if readings[i].Sum == readings[i-1].Sum {
			return false
		}
	}
	intervals := intervalsOf(readings)
	slices.Sort(intervals)
	if len(intervals) >= 2 {
		median, regular := intervals[len(intervals)/2], 0
		for _, interval := range intervals {
			if interval >= median*3/4 && interval <= median*5/4 {
				regular++
			}
		}
		busy := len(readings) == rhythmReadings && usualInterval(intervals) < unknownSilence
		if busy || 4*regular >= 3*len(intervals) {
			return false
		}
	}
	return slices.Max(append(intervals, until-readings[len(readings)-1].Time)) > unknownSilence
}
