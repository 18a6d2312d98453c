package prom

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// list answers the endpoints series, labels and label/NAME/values.
func (a *API) list(ctx context.Context, s *source, req request, out *encoder) error {
	label, values := strings.CutSuffix(strings.TrimPrefix(req.path, "label/"), "/values")
	if !values && req.path != "series" && req.path != "labels" {
		return errs.E(errs.NotFound, "this endpoint of Prometheus is not served")
	}
	label = model.UnescapeName(label, model.ValueEncodingEscaping)
	limit, _ := strconv.Atoi(req.form.Get("limit")) // anything else means no limit
	s.listed = listedPeriodOf(req.form)

	var text textCost
	for _, selector := range req.form["match[]"] {
		if err := text.addQuery(selector); err != nil {
			return err
		}
	}
	s.memory = text.memory()
	selectors, err := a.parser.ParseMetricSelectors(req.form["match[]"])
	if err != nil {
		return invalid(err)
	}
	if len(selectors) == 0 {
		selectors = append(selectors, nil)
	}
	if req.path == "series" {
		found, err := s.match(ctx, limit, selectors...)
		list(out, found, func(c labelled) { out.json(c.labels) })
		return err
	}
	words := wordList{s: s, label: label, values: values, limit: limit, words: map[string]bool{}}
	for _, matchers := range selectors {
		if err := words.addSelector(ctx, matchers); err != nil {
			return err
		}
	}
	list(out, words.trim(), func(word string) { out.json(word) })
	return nil
}

// A listedPeriod limits a list to the series that have readings in [from, to).
type listedPeriod struct {
	from, to int64
	lookups  int // how many more series may be read to find that out
}

// maxLookups bounds the work of a list. Further series whose latest reading does not settle the question are listed.
const maxLookups = 2000

// listedPeriodOf reads start and end, and returns nil if there is neither. Clients write "no bound" as years that parseTime refuses.
func listedPeriodOf(form url.Values) *listedPeriod {
	const never = 200e12 // milliseconds, in the year 8307
	p := listedPeriod{to: never, lookups: maxLookups}
	if start, err := parseTime(form.Get("start")); err == nil && form.Get("start") != "" {
		p.from = max(start.Add(-lookback).UnixMilli(), 0)
	}
	if end, err := parseTime(form.Get("end")); err == nil && form.Get("end") != "" {
		p.to = min(end.UnixMilli()+1, never)
	}
	if p.from == 0 && p.to == never {
		return nil
	}
	return &p
}

// each calls fn with the fleet's channels of one name that are wanted and have readings in the period.
func (p *listedPeriod) each(ctx context.Context, fleet history.Fleet, channel string, wanted func(history.Channel) bool, fn func(history.Channel) error) error {
	if p.from >= p.to {
		return nil
	}
	var unsure []history.Channel // their latest reading is after the period, or has expired
	err := fleet.Latest(ctx, channel, func(some []tsdb.Latest) error {
		for i := range some {
			c, _ := fleet.Channel(some[i].Name) // the fleet has named it
			last := some[i].Last
			hasLast := last != tsdb.Point{}
			if hasLast && last.Time < p.from || !wanted(c) {
				continue
			}
			if (!hasLast || last.Time >= p.to) && len(unsure) < p.lookups {
				c.Source = strings.Clone(c.Source) // or it would hold on to its page
				unsure = append(unsure, c)
			} else if err := fn(c); err != nil {
				return err
			}
		}
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	for _, c := range unsure {
		p.lookups--
		whole, err := c.Aggregate(ctx, p.from, p.to, tsdb.Grid{Step: p.to - p.from, Origin: p.from})
		if err != nil {
			return err
		}
		if len(whole) == 0 {
			continue
		}
		if err := fn(c); err != nil {
			return err
		}
	}
	return nil
}

const warnLimit = "results truncated due to limit" // the words of Prometheus

// exactLists is the largest number of series that are read to list their labels or types. For more series, the answer
// lists those that they could have. Prometheus, too, may list more than a query finds.
const exactLists = 100_000

// A wordList collects the names of labels, or the values of one.
type wordList struct {
	s      *source
	label  string
	values bool
	limit  int // if above 0
	words  map[string]bool
	beyond string // unless it is "", no word from this one on is within the limit
}

func (w *wordList) addSelector(ctx context.Context, matchers []*labels.Matcher) error {
	sc, err := w.s.scopeOf(ctx, matchers)
	if err != nil {
		return err
	}
	reader := w.s.reader
	isLarge := sc.series > exactLists && reader.All() == nil && len(sc.ofSource) == 0
	hasTopics := !reader.Devices && reader.All() == nil
	isMixed := hasTopics && reader.Table.HasDevices()
	switch {
	case w.label == "topic" && !hasTopics:
		return nil
	case isLarge && !w.values && isMixed:
		return w.add(model.MetricNameLabel, "channel", "device", "topic", "type")
	case isLarge && w.label == "type":
		types, err := reader.Types(ctx)
		if err != nil {
			return err
		}
		return w.add(types...)
	}
	differs := isSourceLabel(w.label) || !w.values && isMixed // among the series of a metric
	for _, m := range sc.metrics {
		err := w.s.eachSeries(ctx, sc, m, func(_ history.Channel, set []labels.Label) error {
			if err := w.addSeries(set); err != nil || differs {
				return err
			}
			return errEnough
		})
		if err != nil && !errors.Is(err, errEnough) {
			return err
		}
	}
	return nil
}

func (w *wordList) addSeries(set []labels.Label) error {
	for _, l := range set {
		if !w.values {
			w.words[l.Name] = true
		} else if l.Name == w.label {
			return w.add(l.Value)
		}
	}
	return nil
}

func (w *wordList) add(words ...string) error {
	for _, word := range words {
		if w.beyond != "" && word >= w.beyond || w.words[word] {
			continue
		}
		w.words[strings.Clone(word)] = true
		if err := w.s.charge(wordBytes + len(word)); err != nil {
			return err
		}
	}
	if w.limit > 0 && len(w.words)/2 > w.limit {
		w.trim()
	}
	return nil
}

// trim forgets the words beyond the limit, and returns the others in order.
func (w *wordList) trim() []string {
	all := slices.Sorted(maps.Keys(w.words))
	if w.limit <= 0 || len(all) <= w.limit {
		return all
	}
	w.s.warn(warnLimit)
	w.beyond = all[w.limit]
	for _, word := range all[w.limit:] {
		delete(w.words, word)
		w.s.memory -= float64(wordBytes + len(word))
	}
	return all[:w.limit]
}
