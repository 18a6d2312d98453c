package history

import (
	"context"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A later amount for an interval replaces the earlier one. The store keeps both at first, and figures pass over the earlier one.
// The job for late periods then deletes that, so that exports, PromQL and the stored aggregates lose it too.

// noteReplaced passes the periods in which amounts have replaced others to that job.
func (r *recorder) noteReplaced(ctx context.Context, replaced []latePeriod) {
	periods := latePeriods{}
	for _, p := range replaced {
		periods.add(tsdb.Reading{Name: tsdb.Name{Source: p.Source}, Time: p.From})
	}
	if len(periods) > 0 {
		r.s.try(ctx, "note replaced amounts", r.noteLate(ctx, slices.Collect(maps.Values(periods))))
	}
}

// dropReplacedAmounts deletes the amounts of a period that have a later one for the same time, with all that is computed from them.
// The caller holds the organisation's batches.
func (s *Service) dropReplacedAmounts(ctx context.Context, org auth.OrgID, period latePeriod) error {
	all, err := s.Meanings(ctx, org)
	meanings := all[records.SplitName(period.Source).Type]
	if err != nil || len(meanings) == 0 {
		return err
	}
	names, err := s.Store.Names(ctx, org, period.Source)
	if err != nil {
		return err
	}
	var corrections []tsdb.Correction
	for _, name := range names {
		if m := meanings.Of(name.Channel); m == nil || m.Kind != reading.KindAmount || m.Formula != nil {
			continue
		}
		c, err := s.withoutReplaced(ctx, org, name, period)
		if err != nil {
			return err
		}
		if len(c.Periods) > 0 {
			corrections = append(corrections, c)
		}
	}
	if len(corrections) == 0 {
		return nil
	}
	readers, err := s.formulasReading(ctx, org, corrections)
	if err != nil {
		return err
	}
	return s.correctWithFormulas(ctx, org, corrections, readers, func() error {
		for _, c := range corrections {
			if _, err := s.Store.Correct(ctx, org, c); err != nil {
				return err
			}
		}
		return nil
	})
}

// withoutReplaced returns the correction that leaves only the last reading of each time. A correction covers whole milliseconds.
func (s *Service) withoutReplaced(ctx context.Context, org auth.OrgID, name tsdb.Name, period latePeriod) (tsdb.Correction, error) {
	c := tsdb.Correction{Name: name}
	var kept []tsdb.Point // of the present millisecond
	hasReplaced := false
	endMillisecond := func() {
		if hasReplaced {
			c.Periods, c.Points = append(c.Periods, tsdb.Span{From: kept[0].Time, To: kept[0].Time + 1}), append(c.Points, kept...)
		}
		kept, hasReplaced = kept[:0], false
	}
	_, err := s.Store.Read(ctx, org, name, func(v tsdb.View) error {
		return v.Readings(period.From, period.To+1, func(points []tsdb.Point) error {
			for _, p := range points {
				if len(kept) > 0 && kept[0].Time != p.Time {
					endMillisecond()
				}
				if n := len(kept); n > 0 && kept[n-1].Nanos == p.Nanos {
					kept, hasReplaced = kept[:n-1], true
				}
				kept = append(kept, p)
			}
			return nil
		})
	})
	endMillisecond()
	return c, err
}
