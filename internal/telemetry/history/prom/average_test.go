package prom

import (
	"math"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestABareNameAveragesByTime(t *testing.T) {
	var readings []tsdb.Reading
	for _, start := range []int{60, hour + 60} { // a kettle runs for six minutes in each hour, and is quiet at 0
		for second := 0; second < 360; second += 10 {
			readings = append(readings, after(1, "power", start+second, 1000))
		}
		readings = append(readings, after(1, "power", start+360, 0))
	}
	readings = append(readings, after(1, "power", 1, 0))
	for second := 1; second < hour*3/2; second += 10 { // a lamp fails after an hour and a half
		readings = append(readings, after(2, "lamp", second, 40))
	}
	f := start(t)
	org := f.org(readings...)
	for _, f.manySeries = range []int64{math.MaxInt64, 0} { // without folds, and with them
		for _, c := range []struct {
			query    string
			want     float64 // in the second hour
			warnings []string
		}{
			{"sum by (device) (power)", 100, nil},
			{"sum by (device) (avg_over_time(power[1h]))", 36000.0 / 37, nil},
			{"sum by (device) (lamp)", 40, []string{warnPartial}},
		} {
			got, warnings := samplesOf(t, f.ask(org, fromMidnight(c.query, hour, 2)))
			last := got["hall1-1 at 7200"] + got["hall2-2 at 7200"]
			if math.Abs(last-c.want) > 1e-6 || !slices.Equal(warnings, c.warnings) {
				t.Errorf("%s, folding from %d series: %v %v", c.query, f.manySeries, got, warnings)
			}
		}
	}
}
