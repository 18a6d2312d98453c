package console

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/operations/usage"
)

// The present part of a span is neither a fall to nothing nor a peak.
func TestColumns(t *testing.T) {
	at := time.Date(2026, 5, 6, 8, 0, 0, 0, time.UTC)
	for _, x := range []struct {
		name  string
		each  time.Duration
		since time.Duration // the last part began
		in    []int64
		want  []float64
	}{
		{"the minute is not written", time.Minute, 59 * time.Second, []int64{60, 120, 0}, []float64{1, 2}},
		{"the first minute of a quarter", 15 * time.Minute, 30 * time.Second, []int64{900, 0}, []float64{1}},
		{"two minutes of a quarter", 15 * time.Minute, 2*time.Minute + 50*time.Second, []int64{900, 120}, []float64{1, 1}},
		{"the clock was set back", time.Minute, -time.Hour, []int64{60, 60}, []float64{1}},
		{"nothing", time.Minute, 0, nil, nil},
	} {
		var all []usage.Point
		for i, n := range x.in {
			all = append(all, usage.Point{At: at.Add(time.Duration(i-len(x.in)+1) * x.each), In: n})
		}
		if got := columns(all, x.each, at.Add(x.since)); !slices.Equal(got.Received, x.want) || len(got.Time) != len(x.want) {
			t.Errorf("%s: %v, want %v", x.name, got.Received, x.want)
		}
	}
}
