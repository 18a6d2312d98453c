// Package prom answers the query API of Prometheus from the history, with
// Prometheus' own PromQL engine. Grafana reads it as a Prometheus data source.
//
// It serves only what the given history.Reader may see, and only numbers.
package prom

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/history"
)

const (
	maxSamples = 5_000_000 // that one query loads
	maxSteps   = 11_000    // as in Prometheus
	atOnce     = 4         // queries, which bounds their memory
	timeout    = 25 * time.Second
)

// An API answers queries. It is safe for concurrent use.
type API struct {
	engine *promql.Engine
	parser parser.Parser
	turns  chan struct{}
}

// New returns an API.
func New() *API {
	p := parser.NewParser(parser.Options{})
	return &API{parser: p, turns: make(chan struct{}, atOnce), engine: promql.NewEngine(promql.EngineOpts{
		Parser: p, MaxSamples: maxSamples, Timeout: timeout, EnableAtModifier: true, EnableNegativeOffset: true,
		NoStepSubqueryIntervalFn: func(int64) int64 { return time.Minute.Milliseconds() },
	})}
}

// Serve answers the endpoint at path, which is relative to Prometheus' /api/v1/.
// It answers mistakes in the query itself, and returns any other error.
func (a *API) Serve(w http.ResponseWriter, r *http.Request, from *history.Reader, path string) error {
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	select {
	case a.turns <- struct{}{}:
	case <-ctx.Done():
		return errs.E(errs.Unavailable, "too many queries are running; try again")
	}
	data, err := func() (any, error) {
		defer func() { <-a.turns }()
		if err := r.ParseForm(); err != nil {
			return nil, invalid(err)
		}
		return a.answer(ctx, &source{reader: from}, path, r.Form)
	}()
	status, body := http.StatusOK, map[string]any{"status": "success", "data": data}
	if errs.CodeOf(err) == errs.Invalid {
		status, body = http.StatusBadRequest, map[string]any{"status": "error", "errorType": "bad_data", "error": errs.Message(err)}
	} else if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the caller has gone
	return nil
}

func invalid(err error) error { return errs.E(errs.Invalid, "%v", err) }

func (a *API) answer(ctx context.Context, s *source, path string, form url.Values) (any, error) {
	switch path {
	case "query", "query_range":
		return a.query(ctx, s, path == "query_range", form)
	case "status/buildinfo":
		return map[string]string{"version": "3.0.0", "application": "KeepMQ"}, nil // the version of the API
	case "metadata":
		return map[string]any{}, nil
	case "query_exemplars":
		return []any{}, nil
	case "rules":
		return map[string]any{"groups": []any{}}, nil
	}
	label, values := strings.CutSuffix(strings.TrimPrefix(path, "label/"), "/values")
	if !values && path != "series" && path != "labels" {
		return nil, errs.E(errs.NotFound, "this endpoint of Prometheus is not served")
	}
	selectors, err := a.parser.ParseMetricSelectors(form["match[]"])
	if err != nil {
		return nil, invalid(err)
	}
	if len(selectors) == 0 {
		selectors = append(selectors, nil)
	}
	found, err := s.match(ctx, selectors...)
	sets, words := []labels.Labels{}, map[string]bool{}
	for _, c := range found {
		sets = append(sets, c.labels)
		c.labels.Range(func(l labels.Label) {
			if !values {
				words[l.Name] = true
			} else if l.Name == label {
				words[l.Value] = true
			}
		})
	}
	if path == "series" {
		return limited(sets, form), err
	}
	return limited(append([]string{}, slices.Sorted(maps.Keys(words))...), form), err
}

func limited[T any](all []T, form url.Values) []T {
	if n, _ := strconv.Atoi(form.Get("limit")); n > 0 && n < len(all) {
		return all[:n]
	}
	return all
}

func (a *API) query(ctx context.Context, s *source, ranged bool, form url.Values) (any, error) {
	q, err := a.prepare(ctx, s, ranged, form)
	if err != nil {
		return nil, invalid(err)
	}
	defer q.Close()
	result := q.Exec(ctx)
	if s.failure != nil {
		return nil, s.failure
	}
	if result.Err != nil {
		return nil, invalid(result.Err)
	}
	text, err := json.Marshal(result.Value) // before Close takes its memory back
	if string(text) == "null" {
		text = []byte("[]")
	}
	return map[string]any{"resultType": result.Value.Type(), "result": json.RawMessage(text)}, err
}

func (a *API) prepare(ctx context.Context, s *source, ranged bool, form url.Values) (promql.Query, error) {
	if !ranged {
		at, err := parseTime(form.Get("time"))
		if err != nil {
			return nil, err
		}
		return a.engine.NewInstantQuery(ctx, s, nil, form.Get("query"), at)
	}
	start, badStart := parseTime(form.Get("start"))
	end, badEnd := parseTime(form.Get("end"))
	step, badStep := model.ParseDuration(form.Get("step"))
	if seconds, err := strconv.ParseFloat(form.Get("step"), 64); err == nil && seconds < 1e9 {
		step, badStep = model.Duration(seconds*float64(time.Second)), nil
	}
	if err := errors.Join(badStart, badEnd, badStep); err != nil {
		return nil, err
	}
	if ms := time.Duration(step).Milliseconds(); ms < 1 || end.Before(start) || (end.UnixMilli()-start.UnixMilli())/ms > maxSteps {
		return nil, errors.New("start must not be after end, and at most 11,000 steps of at least 1ms may lie between them")
	}
	return a.engine.NewRangeQuery(ctx, s, nil, form.Get("query"), start, end, time.Duration(step))
}

func parseTime(s string) (time.Time, error) {
	if s == "" {
		return time.Now(), nil
	}
	if seconds, err := strconv.ParseFloat(s, 64); err == nil && math.Abs(seconds) < 1e12 {
		return time.UnixMilli(int64(math.Round(seconds * 1000))), nil
	}
	return time.Parse(time.RFC3339, s)
}
