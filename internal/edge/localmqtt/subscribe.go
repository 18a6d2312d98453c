package localmqtt

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// overlapLasts is how long after a change of filters the messages that matched both old and new ones may still arrive.
const overlapLasts = 5 * time.Second

// wantedFilters returns the subscriptions that the readers need.
func (s *Session) wantedFilters() []topic.Filter {
	var all []topic.Filter
	for _, r := range s.readers {
		all = append(all, r.points.filters...)
	}
	return disjoint(all)
}

// missingFilters returns the wanted subscriptions that the session has never been asked for.
func (s *Session) missingFilters() []topic.Filter {
	return slices.DeleteFunc(s.wantedFilters(), func(f topic.Filter) bool { return slices.Contains(s.record.Filters, f.String()) })
}

// subscribe gives the session the filters of the readers. It adds the new ones before it removes the
// old, so that no topic is ever without one. It repeats those whose retained messages a point needs.
func (s *Session) subscribe(ctx context.Context) error {
	c := s.conn
	wanted, missing := s.wantedFilters(), s.missingFilters()
	for _, r := range s.readers {
		r.unrefreshed = slices.Concat(r.unrefreshed, missing) // in case this attempt is interrupted
	}
	var asked []topic.Filter
	for _, f := range wanted {
		needs := func(r *Reader) bool { return slices.ContainsFunc(r.unrefreshed, f.Overlaps) }
		if slices.ContainsFunc(s.readers, needs) || slices.ContainsFunc(c.refused, f.Overlaps) {
			asked = append(asked, f)
		}
	}
	obsolete := slices.DeleteFunc(slices.Clone(s.record.Filters), func(old string) bool { return slices.Contains(filterNames(wanted), old) })
	overlapping := slices.ContainsFunc(obsolete, func(old string) bool { return overlapsAny(old, wanted) })
	if overlapping {
		c.ids.lenientUntil = time.Now().Add(answerWithin)
	}
	if len(missing) > 0 {
		s.update(func(r *record) { r.Filters = slices.Concat(r.Filters, filterNames(missing)) })
	}
	var refused []topic.Filter
	_, err := s.round(ctx, func(ctx context.Context) (err error) {
		refused, err = addFilters(ctx, c.Client, asked)
		if err != nil {
			return err
		}
		// An old filter stays if the broker refuses the one that should take its place.
		obsolete = slices.DeleteFunc(obsolete, func(old string) bool { return overlapsAny(old, refused) })
		return removeFilters(ctx, c.Client, obsolete)
	})
	if err != nil {
		return err
	}
	if len(obsolete) > 0 {
		s.update(func(r *record) {
			r.Filters = slices.DeleteFunc(slices.Clone(r.Filters), func(old string) bool { return slices.Contains(obsolete, old) })
		})
	}
	now := time.Now()
	if overlapping {
		c.ids.lenientUntil = now.Add(overlapLasts)
	}
	c.subscribed, c.refused = true, refused
	for _, r := range s.readers {
		r.unrefreshed = nil
		s.noteSubscribed(r.Source, now)
		r.Report(r.points.subscribed(refused))
	}
	if !c.backlog.active {
		s.noteAlive(now)
	}
	return s.commitMarks(ctx, false)
}

// addFilters subscribes, and returns the filters that the broker refuses.
func addFilters(ctx context.Context, c *client.Client, filters []topic.Filter) (refused []topic.Filter, err error) {
	if len(filters) == 0 {
		return nil, nil
	}
	var subscriptions []mqtt.Subscription
	for _, filter := range filters {
		subscriptions = append(subscriptions, mqtt.Subscription{Filter: filter.String(), QoS: 1})
	}
	codes, err := c.Subscribe(ctx, subscriptions...)
	if len(codes) != len(filters) {
		return nil, fmt.Errorf("cannot subscribe: %w", err)
	}
	for i, code := range codes {
		if code.IsError() {
			refused = append(refused, filters[i])
		}
	}
	return refused, nil
}

func removeFilters(ctx context.Context, c *client.Client, filters []string) error {
	if len(filters) == 0 {
		return nil
	}
	if _, err := c.Unsubscribe(ctx, filters...); err != nil {
		return fmt.Errorf("cannot unsubscribe: %w", err)
	}
	return nil
}

func filterNames(filters []topic.Filter) (names []string) {
	for _, f := range filters {
		names = append(names, f.String())
	}
	return names
}

// overlapsAny reports whether a stored filter shares a topic with one of some others.
func overlapsAny(stored string, others []topic.Filter) bool {
	f, err := topic.ParseFilter(stored)
	return err == nil && slices.ContainsFunc(others, f.Overlaps)
}
