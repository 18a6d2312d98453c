package prom

import (
	"context"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/history"
	"github.com/keepmq/keepmq/internal/series"
)

// A source is the history as the storage of one query. It keeps the query within its budget.
type source struct {
	reader *history.Reader
	budget budget
	plan   *plan  // nil if the request only lists channels
	stop   func() // stops the engine

	channels []history.Channel      // all within reach
	names    map[string]metricNames // by channel; nil until the channels are listed
	loaded   int                    // samples
	memory   float64                // bytes held, apart from the engine's
	failure  error                  // the first that Select met
}

// charge adds to the memory that the source holds.
func (s *source) charge(bytes int) error {
	s.memory += float64(bytes)
	return s.budget.checkMemory(s.memory)
}

// check refuses the query if evaluating it over the series loaded so far could exceed the budget.
func (s *source) check() error { return s.plan.check(s.budget, s.memory) }

// Querier implements storage.Queryable.
func (s *source) Querier(_, _ int64) (storage.Querier, error) {
	return querier{storage.NoopQuerier(), s}, nil
}

// A querier only selects: the engine does not ask for label names or values.
type querier struct {
	storage.LabelQuerier
	s *source
}

func (q querier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	if q.s.failure != nil {
		return storage.ErrSeriesSet(q.s.failure)
	}
	selected, err := q.s.load(ctx, hints.Start, hints.End+1, matchers)
	if err == nil {
		q.s.plan.addSelection(matchers, selected)
		err = q.s.check()
	}
	if err != nil {
		q.s.failure = err
		q.s.stop()
		return storage.ErrSeriesSet(err)
	}
	return &seriesSet{rest: selected}
}

var aggregates = map[string]func(series.Point) float64{
	"avg":   series.Point.Mean,
	"min":   func(p series.Point) float64 { return p.Min },
	"max":   func(p series.Point) float64 { return p.Max },
	"sum":   func(p series.Point) float64 { return p.Sum },
	"count": func(p series.Point) float64 { return float64(p.Count) },
}

// load returns those series of one selector that have readings.
// {step="1h", aggregate="max"} selects aggregates.
func (s *source) load(ctx context.Context, from, to int64, matchers []*labels.Matcher) ([]promql.Series, error) {
	step, value := int64(1), series.Point.Mean
	for _, m := range matchers {
		switch m.Name {
		case "step":
			d, _ := model.ParseDuration(m.Value)
			step = time.Duration(d).Milliseconds()
		case "aggregate":
			value = aggregates[m.Value]
		default:
			continue
		}
		if step < 1 || value == nil || m.Type != labels.MatchEqual {
			return nil, errs.E(errs.Invalid, `write step="1h" with any duration, and aggregate="avg" with avg, min, max, sum or count`)
		}
	}
	found, err := s.match(ctx, matchers)
	if err != nil {
		return nil, err
	}
	var selected []promql.Series
	for _, c := range found {
		points, err := s.read(ctx, c.Channel, from, to, step)
		if err != nil {
			return nil, err
		}
		if len(points) == 0 {
			continue
		}
		floats := make([]promql.FPoint, len(points))
		for i, p := range points {
			floats[i] = promql.FPoint{T: p.Time, F: value(p)}
		}
		selected = append(selected, promql.Series{Metric: c.labels, Floats: floats})
	}
	return selected, nil
}

// read returns the points of one channel, and charges for them.
func (s *source) read(ctx context.Context, c history.Channel, from, to, step int64) ([]series.Point, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	room := min(maxSamples-s.loaded, s.budget.readings)
	var points []series.Point
	err := c.Read(ctx, func(v series.View) (err error) {
		points, err = v.Aggregate(from, to, series.Grid{Step: step}, room)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(points) > room {
		return nil, overBudget(`the query needs more than %d readings, or %d of one channel; `+
			`shorten its range, or select aggregates as in celsius{step="1h"}`, maxSamples, s.budget.readings)
	}
	s.loaded += len(points)
	return points, s.charge(pointBytes * len(points))
}

type seriesSet struct {
	at   storage.Series
	rest []promql.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.at, s.rest = promql.NewStorageSeries(s.rest[0]), s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series              { return s.at }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }
