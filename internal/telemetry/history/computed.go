package history

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// settleWithin bounds each wait of Computed. An upload of late readings is computed after MaxLateWait at the latest.
const settleWithin = MaxLateWait + 15*time.Second

// awaitSettled asks again and again until something is done.
func awaitSettled(ctx context.Context, isDone func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, settleWithin)
	defer cancel()
	for {
		if done, err := isDone(ctx); done || err != nil {
			return err
		}
		if !sleep.For(ctx, LatePause/8) {
			return errs.E(errs.Unavailable, "the history is behind, so the computed channels are not known yet")
		}
	}
}

// Computed returns the recorded values of computed channels, for a route. It checks no permission.
func (s *Service) Computed(ctx context.Context, org auth.OrgID, q formula.Query) (values []reading.Value, _ error) {
	ctx = iam.ForOrg(ctx, org)
	if q.Settle {
		isRecorded := func(ctx context.Context) (bool, error) { return s.awaitRecorded(ctx, org), nil }
		if err := awaitSettled(ctx, isRecorded); err != nil {
			return nil, err
		}
	}
	values, err := s.readComputed(ctx, org, q)
	if err != nil || len(values) >= len(q.Times)*len(q.Channels) || q.Untimed {
		return values, err
	}
	began := time.Now().UnixMilli()
	hasNoLate := func(ctx context.Context) (bool, error) {
		const query = `SELECT NOT EXISTS (SELECT 1 FROM formula_late WHERE org = $1 AND source = $2 AND first_ms <= $3)`
		return store.Value[bool](ctx, s.DB, query, org, q.Source, began)
	}
	if err := awaitSettled(ctx, hasNoLate); err != nil {
		return nil, err
	}
	return s.readComputed(ctx, org, q)
}

func (s *Service) readComputed(ctx context.Context, org auth.OrgID, q formula.Query) (values []reading.Value, _ error) {
	var viewer devices.Viewer
	if q.Limited { // a running total must not show what an earlier customer has used
		viewer = viewer.AsOf(q.Arrived)
	}
	for _, channel := range q.Channels {
		_, err := s.storeFor(viewer).Read(ctx, org, tsdb.Name{Source: q.Source, Channel: channel}, func(v tsdb.View) error {
			return v.Readings(slices.Min(q.Times), slices.Max(q.Times)+1, func(points []tsdb.Point) error {
				for _, p := range points {
					if _, asked := slices.BinarySearch(q.Times, p.Time); asked {
						values = append(values, reading.Value{Channel: channel, Time: p.Time, Nanos: p.Nanos, Number: p.Sum, Residue: p.Residue, Text: p.Text})
					}
				}
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}
