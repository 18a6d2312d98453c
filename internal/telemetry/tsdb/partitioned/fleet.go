package partitioned

import (
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func (d *Database) usage(ctx context.Context, id auth.OrgID) (used tsdb.Usage, err error) {
	inOld := func() error {
		status, err := d.old.Status(ctx, id)
		used = status.Usage
		return err
	}
	err = d.query(id, inOld, func() error {
		statuses, err := callAll(ctx, d.caller, callStatus, request{Org: id})
		used = totalUsage(statuses)
		return err
	})
	return used, err
}

// Bytes implements tsdb.Database.
func (d *Database) Bytes(ctx context.Context, id auth.OrgID) (int64, error) {
	used, err := d.usage(ctx, id)
	return used.Bytes, err
}

// Channels implements tsdb.Database.
func (d *Database) Channels(ctx context.Context, id auth.OrgID) (int64, error) {
	used, err := d.usage(ctx, id)
	return used.Channels, err
}

// queryEach is query for one partition after the other. So callbacks need no lock, and
// sums of floating-point numbers are the same each time.
func (d *Database) queryEach(id auth.OrgID, inOld func() error, inPartition func(*link) error) error {
	return d.query(id, inOld, func() error {
		for _, l := range d.links() {
			if err := inPartition(l); err != nil {
				return err
			}
		}
		return nil
	})
}

// ChannelNames implements tsdb.Database.
func (d *Database) ChannelNames(ctx context.Context, id auth.OrgID) (all []tsdb.ChannelName, err error) {
	inOld := func() (err error) {
		all, err = d.old.ChannelNames(ctx, id)
		return err
	}
	err = d.queryEach(id, inOld, func(l *link) error {
		earlier := len(all)
		begin := func() request {
			all = all[:earlier]
			return request{Org: id}
		}
		return stream(ctx, l, callChannelNames, begin, func(some []tsdb.ChannelName) error {
			all = append(all, some...)
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b tsdb.ChannelName) int { return cmp.Compare(a.Channel, b.Channel) })
	merged := all[:0]
	for _, name := range all {
		if n := len(merged); n > 0 && merged[n-1].Channel == name.Channel {
			merged[n-1].Sources += name.Sources
		} else {
			merged = append(merged, name)
		}
	}
	return merged, nil
}

// EachName implements tsdb.Database.
func (d *Database) EachName(ctx context.Context, id auth.OrgID, fn func([]tsdb.Name) error) error {
	var names []tsdb.Name
	return d.Latest(ctx, id, "", func(some []tsdb.Latest) error {
		names = names[:0]
		for i := range some {
			names = append(names, some[i].Name)
		}
		return fn(names)
	})
}

// Latest implements tsdb.Database.
func (d *Database) Latest(ctx context.Context, id auth.OrgID, channel string, fn func([]tsdb.Latest) error) error {
	inOld := func() error { return d.old.Latest(ctx, id, channel, fn) }
	return d.queryEach(id, inOld, func(l *link) error { return l.latest(ctx, id, channel, fn) })
}

// Scan implements tsdb.Database.
func (d *Database) Scan(ctx context.Context, id auth.OrgID, r tsdb.Range, fn func(tsdb.Name, []tsdb.Point) error) error {
	inOld := func() error { return d.old.Scan(ctx, id, r, fn) }
	return d.queryEach(id, inOld, func(l *link) error { return l.scan(ctx, id, r, fn) })
}

// A bookmark lets a fleet query continue on a partition's next leader. All replicas have their channels in the same order,
// so it skips as many channels as were already passed on, and checks that the last skipped one is the same.
type bookmark struct {
	q      request
	passed int       // how many channels the caller has
	last   tsdb.Name // the last of them
	seen   int       // how many channels this attempt has brought
}

func (b *bookmark) begin() request {
	b.seen = 0
	return b.q
}

// next counts a channel, and reports whether the caller lacks it.
func (b *bookmark) next(name tsdb.Name) (isNew bool, err error) {
	b.seen++
	if b.seen > b.passed {
		b.passed, b.last = b.seen, name
		return true, nil
	}
	if b.seen == b.passed && name != b.last {
		return false, errMoved
	}
	return false, nil
}

// end returns an error unless the last attempt has come as far as the earlier ones.
func (b *bookmark) end() error {
	if b.seen < b.passed {
		return errMoved
	}
	return nil
}

func (l *link) latest(ctx context.Context, id auth.OrgID, channel string, fn func([]tsdb.Latest) error) error {
	b := bookmark{q: request{Org: id, Name: tsdb.Name{Channel: channel}}}
	err := stream(ctx, l, callLatest, b.begin, func(some tsdb.PackedLatest) error {
		first := 0
		for i := range some {
			isNew, err := b.next(some[i].Name)
			if err != nil {
				return err
			}
			if !isNew {
				first = i + 1
			}
		}
		return fn(some[first:])
	})
	if err != nil {
		return err
	}
	return b.end()
}

// wanted returns the sources of a partition that a range asks for, so that no block of the others is read or sent.
func (l *link) wanted(ctx context.Context, id auth.OrgID, r tsdb.Range) (map[string]bool, error) {
	sources := map[string]bool{}
	err := l.latest(ctx, id, r.Channel, func(some []tsdb.Latest) error {
		for i := range some {
			if r.Wants(some[i].Source) {
				sources[some[i].Source] = true
			}
		}
		return nil
	})
	return sources, err
}

func (l *link) scan(ctx context.Context, id auth.OrgID, r tsdb.Range, fn func(tsdb.Name, []tsdb.Point) error) (err error) {
	b := bookmark{q: request{Org: id, Name: tsdb.Name{Channel: r.Channel}, From: r.From, To: r.To, Grid: r.Grid, Limit: r.Limit}}
	if r.Wants != nil {
		b.q.Sources, err = l.wanted(ctx, id, r)
		if err != nil || len(b.q.Sources) == 0 {
			return err
		}
	}
	var current tsdb.Name
	var last tsdb.Point // that the caller has
	series := func(name tsdb.Name, points []tsdb.Point) (err error) {
		isNew := false
		if b.seen == 0 || name != current {
			current = name
			isNew, err = b.next(name)
		}
		if !isNew {
			if err != nil || b.seen < b.passed || r.Grid.Step != 0 { // only readings take several calls
				return err
			}
			points = laterThan(last, points)
		}
		if len(points) == 0 {
			return nil
		}
		last = points[len(points)-1]
		return fn(name, points)
	}
	err = stream(ctx, l, callScan, b.begin, func(some tsdb.PackedSeries) error { return some.Each(series) })
	if err != nil {
		return err
	}
	return b.end()
}
