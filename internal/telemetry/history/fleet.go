package history

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Fleet is some sources that a caller may read, for queries by channel name. These stream, in no
// particular order of sources, and their callbacks must not keep the slices.
type Fleet struct {
	r   *Reader
	has func(source string) bool // nil: all
}

// Fleet returns the devices within reach that a selector chooses. For a caller who may read everything,
// the zero selector also has topics and deleted devices, and neither it nor a mere type reads the registry's devices.
func (r *Reader) Fleet(ctx context.Context, s selector.Selector) (Fleet, error) {
	if r.All() == nil && s.IsZero() {
		return Fleet{r: r}, nil
	}
	ctx = store.ForOrg(ctx, string(r.org))
	selection, err := store.Read(ctx, r.s.DB, func(tx *store.Tx) (devices.Selection, error) { return r.reach.Select(ctx, tx, s) })
	if err != nil {
		return Fleet{}, err
	}
	rest := s
	rest.Type = ""
	if r.All() == nil && rest.IsZero() {
		return r.fleetOfType(ctx, s.Type)
	}
	chosen := map[string]bool{}
	err = selection.Each(ctx, r.s.DB, func(names []records.DeviceName) error {
		for _, name := range names {
			chosen[name.Type+":"+name.ID] = true
		}
		return nil
	})
	return Fleet{r, func(source string) bool { return chosen[source] }}, err
}

func (r *Reader) fleetOfType(ctx context.Context, typ string) (Fleet, error) {
	lineages, err := r.s.Devices.Lineages(ctx, r.org)
	if err != nil {
		return Fleet{}, err
	}
	prefix := typ + ":"
	has := func(source string) bool {
		if !strings.HasPrefix(source, prefix) || !r.Table.IsDevice(source) || isFormerName(source) {
			return false
		}
		_, deleted := lineages.Of(source).Named(source)
		return !deleted
	}
	return Fleet{r, has}, nil
}

func (f Fleet) lacks(source string) bool { return f.has != nil && !f.has(source) }

// Channel returns a channel that a query has named, unless its source is not in the fleet.
func (f Fleet) Channel(name tsdb.Name) (Channel, bool) {
	if f.lacks(name.Source) {
		return Channel{}, false
	}
	return Channel{name, f.r}, true
}

// Latest is tsdb.Store.Latest for the fleet.
func (f Fleet) Latest(ctx context.Context, channel string, fn func([]tsdb.Latest) error) error {
	return f.r.s.Store.Latest(ctx, f.r.org, channel, func(some []tsdb.Latest) error {
		return fn(slices.DeleteFunc(some, func(l tsdb.Latest) bool { return f.lacks(l.Source) }))
	})
}

// Scan is tsdb.Store.Scan for the fleet.
func (f Fleet) Scan(ctx context.Context, r tsdb.Range, fn func(tsdb.Name, []tsdb.Point) error) error {
	wants := r.Wants
	r.Wants = func(source string) bool { return !f.lacks(source) && (wants == nil || wants(source)) }
	return f.r.s.Store.Scan(ctx, f.r.org, r, fn)
}

// Each calls fn with every channel of the fleet. It reads the names of all the organisation's channels.
func (f Fleet) Each(ctx context.Context, fn func(Channel)) error {
	return f.r.s.Store.EachName(ctx, f.r.org, func(some []tsdb.Name) error {
		for _, name := range some {
			if c, ok := f.Channel(name); ok {
				fn(c)
			}
		}
		return nil
	})
}

// ChannelNames returns the different names of the fleet's channels, sorted. For part of an organisation,
// it reads the channels of each name up to the first that is in the fleet.
func (f Fleet) ChannelNames(ctx context.Context) ([]string, error) {
	all, err := f.r.s.Store.ChannelNames(ctx, f.r.org)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range all {
		found, err := f.hasChannel(ctx, name.Channel)
		if err != nil {
			return nil, err
		}
		if found {
			names = append(names, name.Channel)
		}
	}
	return names, nil
}

func (f Fleet) hasChannel(ctx context.Context, channel string) (bool, error) {
	if f.has == nil {
		return true, nil
	}
	err := f.Latest(ctx, channel, func(some []tsdb.Latest) error {
		if len(some) > 0 {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

// First returns the first n channels, by source and name, that match accepts or, if it is nil, of all.
// Its memory depends on n alone.
func (f Fleet) First(ctx context.Context, n int, match func(Channel) bool) ([]Channel, error) {
	var first []Channel
	var beyond *tsdb.Name // no channel from this one on is among them
	trim := func() {
		slices.SortFunc(first, func(a, b Channel) int { return a.Compare(b.Name) })
		if len(first) > n {
			beyond, first = new(first[n].Name), first[:n]
		}
	}
	err := f.Each(ctx, func(c Channel) {
		if beyond != nil && c.Compare(*beyond) >= 0 || match != nil && !match(c) {
			return
		}
		first = append(first, c)
		if len(first)/2 > n {
			trim()
		}
	})
	trim()
	return first, err
}

// FirstChannels returns the first n of what Channels returns.
func (r *Reader) FirstChannels(ctx context.Context, source string, n int) ([]Channel, error) {
	if source != "" {
		all, err := r.Channels(ctx, source)
		return all[:min(n, len(all))], err
	}
	f, err := r.Fleet(ctx, selector.Selector{})
	if err != nil {
		return nil, err
	}
	return f.First(ctx, n, nil)
}
