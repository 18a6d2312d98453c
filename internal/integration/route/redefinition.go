package route

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// WritingReadings returns the routes that write the readings of a type's events as the history has them. It checks no permission.
func (s *Service) WritingReadings(ctx context.Context, org auth.OrgID, typ string) (routes []resource.Dependent, _ error) {
	all, err := s.records(ctx, org)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	table, err := s.cfg.Access.Topics(ctx, org)
	if err != nil {
		return nil, err
	}
	for _, r := range all {
		p, err := s.planOf(ctx, r)
		if err != nil {
			return nil, err
		}
		overlaps := func(text string) bool {
			events, err := topic.ParseFilter(text)
			if err != nil {
				return false
			}
			_, both := p.filter.Intersect(events)
			return both
		}
		if p.inbound == nil && p.needsReadings() && p.program.transform == nil && slices.ContainsFunc(table.EventFilters(typ), overlaps) {
			routes = append(routes, r.dependent())
		}
	}
	return routes, nil
}
