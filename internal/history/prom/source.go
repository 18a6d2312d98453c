package prom

import (
	"context"
	"slices"
	"strings"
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

// A source is the history as the storage of one query.
type source struct {
	reader   *history.Reader
	channels []labelled // nil until needed
	loaded   int        // samples
	failure  error
}

type labelled struct {
	history.Channel
	labels labels.Labels
}

// metricName turns motor.rpm[0] into motor_rpm_0. The label "channel" has the exact name.
func metricName(channel string) string {
	name := strings.Join(strings.FieldsFunc(channel, func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r|0x20 < 'a' || r|0x20 > 'z')
	}), "_")
	if name == "" || name[0] <= '9' {
		return "_" + name
	}
	return name
}

// match returns the channels that any of the selectors matches, sorted by labels.
func (s *source) match(ctx context.Context, selectors ...[]*labels.Matcher) (found []labelled, err error) {
	if s.channels == nil {
		all, err := s.reader.Channels(ctx, "")
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			from := []string{"topic", c.Source}
			if typ, id, _ := strings.Cut(c.Source, ":"); s.reader.Devices {
				from = []string{"device", id, "type", typ}
			}
			s.channels = append(s.channels, labelled{c, labels.FromStrings(append(from, model.MetricNameLabel, metricName(c.Channel), "channel", c.Channel)...)})
		}
	}
	for _, c := range s.channels {
		if slices.ContainsFunc(selectors, func(all []*labels.Matcher) bool {
			return !slices.ContainsFunc(all, func(m *labels.Matcher) bool {
				return m.Name != "step" && m.Name != "aggregate" && !m.Matches(c.labels.Get(m.Name))
			})
		}) {
			found = append(found, c)
		}
	}
	slices.SortFunc(found, func(a, b labelled) int { return labels.Compare(a.labels, b.labels) })
	return found, ctx.Err()
}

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
	set, err := q.s.load(ctx, hints.Start, hints.End+1, matchers)
	if err != nil {
		q.s.failure = err
		return storage.ErrSeriesSet(err)
	}
	return set
}

var aggregates = map[string]func(series.Point) float64{
	"avg":   series.Point.Mean,
	"min":   func(p series.Point) float64 { return p.Min },
	"max":   func(p series.Point) float64 { return p.Max },
	"sum":   func(p series.Point) float64 { return p.Sum },
	"count": func(p series.Point) float64 { return float64(p.Count) },
}

// load reads the series of one selector. {step="1h", aggregate="max"} selects aggregates.
func (s *source) load(ctx context.Context, from, to int64, matchers []*labels.Matcher) (*seriesSet, error) {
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
	set := &seriesSet{}
	for i := 0; i < len(found) && err == nil; i++ {
		err = found[i].Read(ctx, func(v series.View) error {
			room := min(maxSamples-s.loaded, maxSamples/5)
			points, err := v.Aggregate(from, to, step, room)
			if s.loaded += len(points); err != nil {
				return err
			}
			if len(points) > room {
				return errs.E(errs.Invalid, `the query needs too many readings; shorten its range, or select aggregates as in celsius{step="1h"}`)
			}
			floats := make([]promql.FPoint, len(points))
			for k, p := range points {
				floats[k] = promql.FPoint{T: p.Time, F: value(p)}
			}
			set.rest = append(set.rest, promql.NewStorageSeries(promql.Series{Metric: found[i].labels, Floats: floats}))
			return ctx.Err()
		})
	}
	return set, err
}

type seriesSet struct {
	at   storage.Series
	rest []storage.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.at, s.rest = s.rest[0], s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series              { return s.at }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }
