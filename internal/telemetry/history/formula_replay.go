package history

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// replayReadings is how many readings a replay holds at a time, roughly.
const replayReadings = 20_000

// A replay computes one formula on the stored readings of one device, with the evaluator that the recorder uses.
type replay struct {
	s         *Service
	org       auth.OrgID
	source    string
	program   *formula.Program // from formula.CompileOne
	device    formula.Device
	evaluator formula.Evaluator
	from, to  int64 // what is left to do, in Unix milliseconds
}

func (s *Service) newReplay(ctx context.Context, org auth.OrgID, source string, p *formula.Program, from, to int64) (*replay, error) {
	facts, err := devices.ReadFacts(iam.ForOrg(ctx, org), s.DB, org, source)
	if err != nil {
		return nil, err
	}
	x := &replay{s: s, org: org, source: source, program: p, from: from, to: to}
	x.device.Metadata = p.ReadMetadata(cmp.Or(facts[source], &devices.Facts{}).Metadata.JSON)
	x.device.Latest = make([]formula.Sample, len(p.Channels))
	for slot := range p.Channels {
		if err := x.read(ctx, slot, func(v tsdb.View) error { return x.findBefore(v, slot) }); err != nil {
			return nil, err
		}
	}
	return x, nil
}

func (x *replay) read(ctx context.Context, slot int, fn func(tsdb.View) error) error {
	_, err := x.s.Store.Read(ctx, x.org, tsdb.Name{Source: x.source, Channel: x.program.Channels[slot]}, fn)
	return err
}

// findBefore looks for the last reading before the period, in spans that grow.
func (x *replay) findBefore(v tsdb.View, slot int) error {
	latest := &x.device.Latest[slot]
	keep := func(points []tsdb.Point) error {
		if len(points) > 0 {
			*latest = formula.SampleOf(points[len(points)-1])
		}
		return nil
	}
	for end, span := x.from, time.Minute.Milliseconds(); end > 0 && !latest.Exists; end, span = end-span, 32*span {
		if err := v.Readings(max(end-span, 0), end, keep); err != nil {
			return err
		}
	}
	return nil
}

const dayMillis = 24 * 60 * 60 * 1000

// earlierDays returns the first aggregates of the computed channel from the days before the replay, and whether the channel exists.
func (x *replay) earlierDays(ctx context.Context) (days []tsdb.Point, exists bool, err error) {
	err = x.read(ctx, 0, func(v tsdb.View) (err error) {
		exists = true
		days, err = v.Aggregate(0, x.from-x.from%dayMillis, tsdb.Grid{Step: dayMillis}, 1)
		return err
	})
	return days, exists, err
}

var errEnoughReadings = errors.New("enough readings")

// readWindow returns the next readings by slot, up to the end of a millisecond that all channels have reached. It reads the
// computed channel last, so that a value which the recorder has committed together with its inputs is not missed.
func (x *replay) readWindow(ctx context.Context) (window [][]tsdb.Point, end int64, err error) {
	window, end = make([][]tsdb.Point, len(x.program.Channels)), x.to
	for slot := range slices.Backward(window) {
		collect := func(points []tsdb.Point) error {
			for _, p := range points {
				if n := len(window[slot]); n >= replayReadings/len(window) && p.Time > window[slot][n-1].Time {
					end = min(end, p.Time)
					return errEnoughReadings
				}
				window[slot] = append(window[slot], p)
			}
			return nil
		}
		err := x.read(ctx, slot, func(v tsdb.View) error { return v.Readings(x.from, end, collect) })
		if err != nil && !errors.Is(err, errEnoughReadings) {
			return nil, 0, err
		}
	}
	return window, end, nil
}

// next computes the next window. fn gets a reading of each moment, its result, and the values that the channel has in that millisecond already.
func (x *replay) next(ctx context.Context, fn func(at tsdb.Reading, result formula.Result, stored []tsdb.Point)) error {
	window, end, err := x.readWindow(ctx)
	if err != nil {
		return err
	}
	stored := window[0]
	window[0] = nil
	search := func(at int64) int {
		i, _ := slices.BinarySearchFunc(stored, at, func(p tsdb.Point, at int64) int { return cmp.Compare(p.Time, at) })
		return i
	}
	for moment := x.takeMoment(window); moment != nil && moment[0].Time < end; moment = x.takeMoment(window) {
		at := moment[0]
		for _, result := range x.evaluator.Compute(x.program, &x.device, moment) {
			fn(at, result, stored[search(at.Time):search(at.Time+1)])
		}
	}
	x.from = end
	return ctx.Err()
}

// takeMoment removes the earliest readings from a window, one of each channel that has that time.
func (x *replay) takeMoment(window [][]tsdb.Point) (moment []tsdb.Reading) {
	var earliest *tsdb.Point
	for _, points := range window {
		if len(points) > 0 && (earliest == nil || points[0].At().Before(earliest.At())) {
			earliest = &points[0]
		}
	}
	for slot, points := range window {
		if len(points) == 0 || points[0].Time != earliest.Time || points[0].Nanos != earliest.Nanos {
			continue
		}
		p, name := points[0], tsdb.Name{Source: x.source, Channel: x.program.Channels[slot]}
		moment = append(moment, tsdb.Reading{Name: name, Time: p.Time, Nanos: p.Nanos, Value: p.Sum, Residue: p.Residue, Text: p.Text})
		window[slot] = points[1:]
	}
	return moment
}
