package series

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/auth"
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
	blocks  blocks
	head    []Point
	horizon int64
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
		v, head, since := &view{blocks: blocks{o, it, c.id}, horizon: o.horizon}, c.head, c.since
		o.mu.Unlock()
		if err != nil {
			return err
		}
		v.head, _ = pending(head, since)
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
	head := v.head[search(v.head, from):search(v.head, to)]
	err := v.blocks.each(raw, from, to, func(stored []Point) error {
		n := search(head, stored[len(stored)-1].Time+1)
		all, _ := union(stored, head[:n], false)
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
	if v.blocks.seek(raw, endOfTime) {
		from = v.blocks.start()
	}
	err = v.Readings(from, endOfTime, func(points []Point) error {
		last, ok = points[len(points)-1], true
		return nil
	})
	return last, ok, err
}

// Aggregate returns the numbers of a period by steps, which count from 1970 in UTC.
// It widens the period to whole steps. Where finer data has expired, points are
// further apart than step. It stops early once it has more than limit points.
func (v *view) Aggregate(from, to, step int64, limit int) ([]Point, error) {
	from, to = clamp(from, to)
	from, to = clamp(floor(from, step), floor(to+step-1, step))
	var periods periodSet
	enough := errors.New("enough")
	add := func(points []Point) error {
		for _, p := range fold(points, step) {
			periods.add(p)
		}
		if periods.len() > limit {
			return enough
		}
		return nil
	}
	fine := min(max(from, v.horizon), to) // hours and days serve the time before this
	if step%hour == 0 {
		fine = to
	}
	err := cmp.Or(v.blocks.each(days, from, fine, add), v.blocks.each(hours, from, fine, add), v.unflushed(from, fine, add),
		v.blocks.each(minutes, fine, to, add), v.Readings(fine, to, add))
	if errors.Is(err, enough) {
		err = nil
	}
	return periods.sorted(), err
}

// A periodSet adds up points by their time. Most come in order, and a slice holds those in
// a third of the memory of a map.
type periodSet struct {
	ordered []Point
	late    map[int64]Point // at times that ordered has passed, and does not have
}

func (s *periodSet) add(p Point) {
	if n := len(s.ordered); n == 0 || s.ordered[n-1].Time < p.Time {
		s.ordered = append(s.ordered, p)
		return
	}
	if same := &s.ordered[search(s.ordered, p.Time)]; same.Time == p.Time {
		same.add(p)
		return
	}
	if old, ok := s.late[p.Time]; ok {
		p.add(old)
	}
	if s.late == nil {
		s.late = map[int64]Point{}
	}
	s.late[p.Time] = p
}

func (s *periodSet) len() int { return len(s.ordered) + len(s.late) }

func (s *periodSet) sorted() []Point {
	all := slices.AppendSeq(s.ordered, maps.Values(s.late))
	slices.SortFunc(all, byTime)
	return all
}

// unflushed calls fn with the readings that the hourly aggregates do not include yet.
func (v *view) unflushed(from, to int64, fn func([]Point) error) error {
	head := v.head[search(v.head, from):search(v.head, to)]
	for len(head) > 0 && v.blocks.seek(raw, head[0].Time) {
		stored, err := v.blocks.read(raw)
		if err != nil {
			return err
		}
		n := len(head)
		if v.blocks.it.Next() {
			n = search(head, v.blocks.start())
		}
		_, fresh := union(stored, head[:n], false)
		if err := fn(fresh); err != nil {
			return err
		}
		head = head[n:]
	}
	return cmp.Or(v.blocks.it.Error(), fn(head))
}
