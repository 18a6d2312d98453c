package tsdb

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Delete removes a channel with all its data or, without a channel, all of the source.
// The journal keeps its latest readings until the next Flush.
func (s *Store) Delete(ctx context.Context, id auth.OrgID, name Name) error {
	return s.with(ctx, id, func(o *org) error {
		had := o.size()
		err := o.change(ctx, pebble.Sync, func(e *edit) error { return e.removeAll(name) })
		if s.free() < reclaimBelow { // otherwise Pebble frees the space later
			s.reclaimIfWorthwhile(id, had, o.size())
		}
		return err
	})
}

func (e *edit) removeAll(name Name) error {
	return e.removeChosen(name.Source, func(r ref) bool { return name.Channel == "" || name.Channel == r.name.Value() })
}

func (e *edit) removeChosen(source string, chosen func(ref) bool) error {
	refs, err := e.o.source(source)
	if err != nil {
		return err
	}
	var kept []ref
	byPage := map[int64][]int64{}
	for _, r := range refs {
		if chosen(r) {
			byPage[pageOf(r.id)] = append(byPage[pageOf(r.id)], r.id)
		} else {
			kept = append(kept, r)
		}
	}
	if len(kept) == len(refs) {
		return nil
	}
	e.setSource(source, kept)
	for number, ids := range byPage {
		p, err := e.page(number)
		if err != nil {
			return err
		}
		if err := e.removeFromRuns(p, ids); err != nil {
			return err
		}
		for _, id := range ids {
			if err := e.remove(p, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// remove deletes a channel from everything except its source and the runs.
func (e *edit) remove(p *page, id int64) error {
	c := p.channel(id)
	if c == nil {
		return errRecord
	}
	n, err := e.name(c.Channel)
	if err != nil {
		return err
	}
	h, err := e.o.head(p.number)
	if err != nil {
		return err
	}
	e.entries = h.entries(e.entries, id, h.tail(id))
	h.release(id)
	e.bytes -= c.size() + costOf(appendStored(nil, e.entries))
	e.channels--
	n.Sources--
	e.delete(key(e.o.id, keyChannel, id))
	e.deleteRange(key(e.o.id, keyBlock, id), key(e.o.id, keyBlock, id+1))
	p.channels = slices.DeleteFunc(p.channels, func(c channel) bool { return c.id == id })
	if !slices.ContainsFunc(p.channels, func(c channel) bool { return c.Channel == n.Channel }) {
		e.delete(e.o.namePageKey(n.Channel, p.number))
	}
	return nil
}

// removeFromRuns rewrites the runs of a page without some of its channels.
func (e *edit) removeFromRuns(p *page, ids []int64) error {
	return e.o.eachRun(e.blocks.it, p.number, func(number int64, d *decoder) error {
		var w journalWriter
		var x entry
		for len(d.b) > 0 {
			d.next(&x)
			c := p.channel(x.channel)
			switch {
			case c == nil || number <= c.through:
			case !slices.Contains(ids, c.id):
				w.add(&x)
			case x.store:
				e.bytes -= x.point.cost()
			}
		}
		k := runKey(e.o.id, p.number, number)
		if len(w.record) == 0 {
			e.delete(k)
		} else {
			e.set(k, w.record)
		}
		return nil
	})
}
