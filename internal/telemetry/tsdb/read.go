package tsdb

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Names returns the sorted channels of a source or, with "", of the organisation.
func (s *Store) Names(ctx context.Context, id auth.OrgID, source string) (all []Name, err error) {
	err = s.with(ctx, id, func(o *org) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		sources := o.sources
		if source != "" {
			sources = map[string]map[string]*channel{source: o.sources[source]}
		}
		for _, channels := range sources {
			for _, c := range channels {
				all = append(all, c.Name)
			}
		}
		return nil
	})
	slices.SortFunc(all, func(a, b Name) int { return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Channel, b.Channel)) })
	return all, err
}

// A view is one channel at one moment. Its periods include from and exclude to.
type view struct {
	blocks    *blocks
	name      Name
	head      []Point
	live      entry
	cancelled func() error // of the caller's context
}

// Read calls fn with a view of a channel, and reports whether the channel exists.
// fn may take its time: it holds up no writer.
func (s *Store) Read(ctx context.Context, id auth.OrgID, name Name, fn func(View) error) (found bool, err error) {
	err = s.with(ctx, id, func(o *org) error {
		o.mu.Lock()
		c := o.sources[name.Source][name.Channel]
		if found = c != nil; !found {
			o.mu.Unlock()
			return nil
		}
		it, err := s.db.NewIter(nil)
		v, head, since := &view{blocks: newBlocks(o, it, c.id), name: name, live: c.live, cancelled: ctx.Err}, c.head, c.since
		o.mu.Unlock()
		if err != nil {
			return err
		}
		v.head = pending(nil, head, since)
		return errors.Join(fn(v), it.Close())
	})
	return found, err
}

func clamp(from, to int64) (int64, int64) {
	from = min(max(from, 0), endOfTime)
	return from, min(max(to, from), endOfTime)
}

// Readings calls fn with the readings of a period, in order, some at a time.
func (v *view) Readings(from, to int64, fn func([]Point) error) error {
	from, to = clamp(from, to)
	head := between(v.head, from, to)
	err := v.blocks.each(raw, from, to, func(stored []Point) error {
		n := searchInstant(head, stored[len(stored)-1].instant().next())
		all, _ := union(slices.Clip(stored), head[:n], false)
		head = head[n:]
		return fn(all)
	})
	if err != nil || len(head) == 0 {
		return err
	}
	return fn(head)
}

// Last returns the latest reading, if any is left.
func (v *view) Last() (last Point, ok bool, err error) {
	from := int64(0)
	if v.blocks.seek(raw, instant{milli: endOfTime - 1}) {
		from = v.blocks.start().milli
	}
	err = v.Readings(from, endOfTime, func(points []Point) error {
		last, ok = points[len(points)-1], true
		return nil
	})
	return last, ok, err
}

// Live returns the reading that arrived last in an event, even if it was left out or has expired.
func (v *view) Live() (last Reading, ok bool, err error) {
	p := v.live.point
	last = Reading{Name: v.name, Time: p.Time, Nanos: p.Nanos, Value: p.Sum, Residue: p.Residue, Text: p.Text,
		Arrival: v.live.arrival, Arrived: v.live.arrived}
	return last, last.Arrived != 0, nil
}
