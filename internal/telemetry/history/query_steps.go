package history

import (
	"cmp"
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// WeighedReadings is the Detail of a tsdb.Weighing for one channel. It is the same wherever
// a time-weighted average is shown, so that all those averages agree.
const WeighedReadings = 300_000

// A StepQuery asks for the aggregates of exactly a period: its first and last step are cut to it.
type StepQuery struct {
	From, To time.Time
	Step     time.Duration
	Months   bool   // calendar months, in place of Step
	Zone     string // as for Query; months are those of UTC without one
	ByTime   bool   // the averages weigh by time; see tsdb.Point.WeightedMean
}

// QuerySteps returns the aggregate of each step that has numbers.
func (c Channel) QuerySteps(ctx context.Context, q StepQuery) ([]tsdb.Point, error) {
	if !q.From.Before(q.To) {
		return nil, errs.E(errs.Invalid, "the period must start before it ends")
	}
	grid := tsdb.Grid{Step: q.Step.Milliseconds(), Zone: q.Zone, Exact: true}
	if q.Months {
		grid.Step, grid.Zone, grid.Months = (24 * time.Hour).Milliseconds(), cmp.Or(q.Zone, "UTC"), true
	}
	if q.ByTime {
		meaning, err := c.meaning(ctx)
		if err != nil {
			return nil, err
		}
		grid.Weigh = &tsdb.Weighing{Hold: StatedSilence(meaning), Until: time.Now().UnixMilli(), Detail: WeighedReadings}
	}
	all, err := c.Aggregate(ctx, q.From.UnixMilli(), q.To.UnixMilli(), grid)
	if len(all) > MaxPoints {
		return nil, errTooManyPoints()
	}
	return all, err
}

func errTooManyPoints() error {
	return errs.E(errs.Invalid, "the answer has more than %d points; choose a larger step or a shorter period, or export the readings", MaxPoints)
}

// IsCounter reports whether the type of the channel's device states that it is a counter.
func (c Channel) IsCounter(ctx context.Context) (bool, error) {
	m, err := c.meaning(ctx)
	return m != nil && m.Kind == reading.KindCounter, err
}

// meaning returns what the type of the channel's device states about it, or nil.
func (c Channel) meaning(ctx context.Context) (*reading.Meaning, error) {
	all, err := c.r.s.Meanings(ctx, c.r.org)
	if err != nil {
		return nil, err
	}
	device, isDevice := c.Owner().Device()
	if !isDevice {
		return nil, nil
	}
	return all[device.Type].Of(c.Channel), nil
}

// A device is silent after MissedReports of its intervals, and not before MinSilence milliseconds.
const (
	MissedReports = 4
	MinSilence    = int64(5 * time.Minute / time.Millisecond)
)

// StatedSilence returns after how many milliseconds a channel is silent according to its type, or 0.
func StatedSilence(m *reading.Meaning) int64 {
	switch {
	case m == nil || m.Reports == "":
		return 0
	case m.Reports == reading.OnChange:
		return tsdb.Forever
	}
	return max(MissedReports*m.Interval().Milliseconds(), MinSilence)
}
