package tsdb

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The cases are those of influxdb #8607, #21203 and #25078, timescaledb #4884, #6344 and #8851, and druid #12434.
func TestPeriodsFollowTheClocks(t *testing.T) {
	for _, c := range []struct {
		zone string
		step int64
		want string // the starts of some periods in a row
	}{
		{"Europe/Berlin", day, "2025-03-29T00:00+01:00 2025-03-30T00:00+01:00 2025-03-31T00:00+02:00"},
		{"Europe/Berlin", day, "2025-10-26T00:00+02:00 2025-10-27T00:00+01:00 2025-10-28T00:00+01:00"},
		{"Europe/Berlin", hour, "2025-10-26T01:00+02:00 2025-10-26T02:00+02:00 2025-10-26T02:00+01:00 2025-10-26T03:00+01:00"},
		{"Europe/Berlin", 30 * minute, "2025-10-26T02:30+02:00 2025-10-26T02:00+01:00 2025-10-26T02:30+01:00"},
		{"Europe/Berlin", 6 * hour, "2025-10-26T00:00+02:00 2025-10-26T06:00+01:00 2025-10-26T12:00+01:00"},
		{"America/New_York", 2 * hour, "2025-03-09T00:00-05:00 2025-03-09T03:00-04:00 2025-03-09T04:00-04:00"},
		{"America/Denver", 7 * day, "2022-03-07T00:00-07:00 2022-03-14T00:00-06:00 2022-03-21T00:00-06:00"},
		{"America/Havana", day, "2025-03-08T00:00-05:00 2025-03-09T01:00-04:00 2025-03-10T00:00-04:00"}, // no midnight
		{"America/Havana", day, "2025-11-02T00:00-04:00 2025-11-03T00:00-05:00"},                        // two midnights
		{"Asia/Kolkata", hour, "2025-01-01T00:00+05:30 2025-01-01T01:00+05:30"},
		{"Europe/Berlin", day, "2040-12-30T00:00+01:00 2040-12-31T00:00+01:00 2041-01-01T00:00+01:00 2041-01-02T00:00+01:00"},
		{"-03:30", day, "2025-01-01T00:00-03:30 2025-01-02T00:00-03:30"},
	} {
		var starts []int64
		for text := range strings.FieldsSeq(c.want) {
			start, err := time.Parse("2006-01-02T15:04-07:00", text)
			require.OK(t, err)
			starts = append(starts, start.UnixMilli())
		}
		for i := range len(starts) - 1 {
			want := period{starts[i], starts[i+1]}
			for _, at := range []int64{want.start, (want.start + want.end) / 2, want.end - 1} {
				cal, err := newCalendar(Grid{Step: c.step, Zone: c.zone})
				require.OK(t, err)
				if got := cal.periodOf(at); got != want {
					t.Errorf("%s: %v is in %v to %v", c.want, time.UnixMilli(at).In(cal.zone),
						time.UnixMilli(got.start).In(cal.zone), time.UnixMilli(got.end).In(cal.zone))
				}
			}
		}
	}
}

func TestBadGrids(t *testing.T) {
	invalid := []Grid{{}, {Step: math.MaxInt64}, {Step: 5, Cut: 5}, {Step: 1, Zone: "Mars"}, {Step: 1, Zone: "../../etc/passwd"}, {Step: 1, Zone: "Local"}}
	for _, g := range invalid {
		if _, err := newCalendar(g); err == nil {
			t.Errorf("%+v is accepted", g)
		}
	}
}

// Whatever the grid, and wherever the readings are, the answer is that of the readings themselves.
func TestAggregateByAnyGrid(t *testing.T) {
	start := time.Date(2025, 10, 23, 0, 0, 0, 0, time.UTC).UnixMilli()
	random, s, sent := rand.New(rand.NewPCG(5, 6)), open(t, vfs.NewMem()), model{}
	for _, n := range []int{6000, 500} { // the first batch goes to blocks
		batch := make([]Reading, n)
		for i := range batch {
			batch[i] = Reading{Time: start + random.Int64N(6*day/1000)*1000, Value: float64(random.IntN(1000))}
			sent.add(batch[i])
		}
		add(t, s, batch...)
	}
	aggregate := func(from, to int64, g Grid) (got []Point) {
		_, err := s.Read(t.Context(), "a", celsius, func(v View) (err error) {
			got, err = v.Aggregate(from, to, g, math.MaxInt)
			return err
		})
		require.OK(t, err)
		return got
	}
	all := sent.points()
	grids := make([]Grid, 60)
	for i := range grids {
		g := Grid{Step: []int64{7000, 5 * minute, hour, 90 * minute, 6 * hour, day}[i%6], Latest: i%5 == 0}
		g.Origin, g.Cut = random.Int64N(2*start), random.Int64N(g.Step)*int64(i%2)
		g.Zone = []string{"", "", "Europe/Berlin", "Asia/Kolkata"}[random.IntN(4)]
		grids[i] = g

		cal, err := newCalendar(g)
		require.OK(t, err)
		from := start + random.Int64N(3*day)
		to := from + 1 + random.Int64N(4*day)
		var want []Point
		last := period{}
		for _, p := range between(all, cal.periodOf(from).start, cal.periodOf(to-1).end) {
			if !last.has(p.Time) {
				last = cal.periodOf(p.Time)
				want = append(want, Point{})
			}
			sum := &want[len(want)-1]
			if g.Latest {
				*sum = p
			} else {
				*sum = sum.Plus(p)
				sum.Time = last.start
			}
		}
		if got := aggregate(from, to, g); !slices.Equal(got, want) {
			t.Fatalf("%+v: %d periods, want %d, or they differ", g, len(got), len(want))
		}
	}

	// Once there are only minutes, hours and days, still nothing is lost or counted twice.
	require.OK(t, s.Expire(t.Context(), "a", Retention{1, 2, 4, 100}, time.UnixMilli(start+6*day)))
	whole := fold(all, endOfTime)[0]
	for _, g := range grids {
		g.Latest = false
		got := fold(aggregate(0, endOfTime, g), endOfTime)[0]
		if got != whole {
			t.Errorf("%+v: %+v, want %+v", g, got, whole)
		}
	}
}
