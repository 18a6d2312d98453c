package tsdb

import (
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/rhythm"
)

// An average by time takes no value from beyond the border of its view, and is cut like any other.
func TestWithinWeighsOnlyItsOwnReadings(t *testing.T) {
	s, start := open(t, vfs.NewMem()), int64(100*day)
	var readings []Reading
	for i, value := range []float64{90, 90, 2, 4, 4, 90} {
		readings = append(readings, Reading{Name: celsius, Time: start + int64(i)*10*minute, Value: value})
	}
	_, err := s.Append(t.Context(), "a", readings, nil)
	require.OK(t, err)
	for _, grid := range []Grid{{Step: hour}, {Step: day, Zone: "UTC", Months: true}, {Step: hour, Exact: true}} {
		grid.ByTime = &Weighing{Until: start + day, Detail: 1000, Stated: rhythm.Statement{Silence: rhythm.Forever}}
		_, err = s.Read(t.Context(), "a", celsius, func(v View) error {
			points, err := Within(v, []Span{{start + 15*minute, start + 40*minute + 1}}).Aggregate(start, start+40*minute, grid, 10)
			if len(points) != 1 || math.Abs(points[0].Weight.Average-3) > 1e-3 {
				t.Errorf("%+v: %+v", grid, points)
			}
			return err
		})
		require.OK(t, err)
	}
}
