package tsdb

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The neighbours of a period are those among all readings, whether they are in blocks or not flushed yet.
func TestNeighbours(t *testing.T) {
	start := time.Date(2025, 10, 23, 0, 0, 0, 0, time.UTC).UnixMilli()
	random, s, sent := rand.New(rand.NewPCG(7, 8)), open(t, vfs.NewMem()), model{}
	for _, n := range []int{6000, 500} {
		require.OK(t, s.Flush(t.Context(), "a"))
		batch := make([]Reading, n)
		for i := range batch {
			at := random.Int64N(6 * day / minute) // some are sent twice
			batch[i] = Reading{Time: start + at*minute, Value: float64(at)}
			sent.add(batch[i])
		}
		add(t, s, batch...)
	}
	around := func(from, to int64, n int) (before, after []Point) {
		r := Range{Channel: celsius.Channel, From: from, To: to, Grid: Grid{Step: hour, Traced: true, Before: n, After: n}}
		require.OK(t, s.Scan(t.Context(), "a", r, func(_ Name, points []Point) error {
			before, _, after = SplitOutside(slices.Clone(points), from)
			return nil
		}))
		return before, after
	}
	all := markOutside(sent.points())
	check := func(n int) {
		for range 100 {
			from := start + (random.Int64N(8*24)-24)*hour
			to := from + random.Int64N(3)*hour
			earlier, later := between(all, 0, from), between(all, to, endOfTime)
			before, after := around(from, to, n)
			if !slices.Equal(before, earlier[max(len(earlier)-n, 0):]) || !slices.Equal(after, later[:min(len(later), n)]) {
				t.Fatalf("%d around %d to %d: got %v and %v", n, from, to, before, after)
			}
		}
	}
	check(3)
	check(300)
	// The nearest ones are the ends of hours, and so outlast their expiry.
	require.OK(t, s.Expire(t.Context(), "a", Retention{Raw: 2, Minutes: 4, Hours: 100, Days: 100}, time.UnixMilli(start+6*day)))
	check(1)
}
