package dashboard

import (
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

var errFound = errors.New("found")

// addExpired adds the states before the channel's first single reading, from the last numbers of its aggregates.
func (t *timeline) addExpired(v tsdb.View, c *Content) error {
	end := t.to
	err := v.Readings(t.from, t.to, func(points []tsdb.Point) error {
		if len(points) == 0 {
			return nil
		}
		end = points[0].Time
		return errFound
	})
	if err != nil && !errors.Is(err, errFound) {
		return err
	}
	// The first state is the last number before the period.
	before, err := v.Aggregate(t.from, t.from, tsdb.Grid{Step: 1, Before: 1}, 1)
	if err != nil {
		return err
	}
	slots := tsdb.Grid{Step: max((t.to-t.from)/Slots, time.Second.Milliseconds()), Origin: end, Latest: true, Traced: true}
	points, err := v.Aggregate(t.from, end, slots, 2*Slots)
	if err != nil {
		return err
	}
	points = slices.DeleteFunc(points, func(p tsdb.Point) bool { return p.Time < t.from })
	if len(points) > 0 {
		c.notePast("older readings of %s have expired, so short states and texts may be missing", t.line.Label())
	}
	for _, p := range slices.Concat(before, points) {
		if p.Min != p.Max { // an aggregate without a trace, whose average is no state
			t.closeAt(p.Time, nil)
			t.previous = nil
			continue
		}
		t.add(tsdb.Point{Time: p.Time, Sum: p.Min, Min: p.Min, Max: p.Min, Count: 1})
	}
	// Slots repeat a state even if the device reports only changes, so they do not show how the device reports.
	t.readings = t.readings[max(len(t.readings)-1, 0):]
	return nil
}
