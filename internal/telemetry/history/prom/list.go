package prom

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// list answers the endpoints series, labels and label/NAME/values.
func (a *API) list(ctx context.Context, s *source, req request, out *encoder) error {
	label, values := strings.CutSuffix(strings.TrimPrefix(req.path, "label/"), "/values")
	if !values && req.path != "series" && req.path != "labels" {
		return errs.E(errs.NotFound, "this endpoint of Prometheus is not served")
	}
	label = model.UnescapeName(label, model.ValueEncodingEscaping)
	limit, _ := strconv.Atoi(req.form.Get("limit")) // anything else means no limit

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
	found, err := s.match(ctx, selectors...)
	if err != nil {
		return err
	}

	if req.path == "series" {
		list(out, limited(found, limit), func(c labelled) { out.json(c.labels) })
		return nil
	}
	words := map[string]bool{}
	for _, c := range found {
		c.labels.Range(func(l labels.Label) {
			if !values {
				words[l.Name] = true
			} else if l.Name == label {
				words[l.Value] = true
			}
		})
	}
	list(out, limited(slices.Sorted(maps.Keys(words)), limit), func(word string) { out.json(word) })
	return nil
}

func limited[T any](all []T, limit int) []T {
	if limit > 0 && limit < len(all) {
		return all[:limit]
	}
	return all
}
