package series

import (
	"context"
	"encoding/binary"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
)

// FlushAt is how many unflushed bytes call for a Flush. At twice that, Append
// flushes by itself, which slows the writer down.
const FlushAt = 64 << 20

// Append durably stores readings, together with the caller's position in its queue, if given.
// It leaves out, and returns, readings that would exceed the number of channels.
func (s *Store) Append(ctx context.Context, id auth.OrgID, readings []Reading, at *uint64) (refused []Name, err error) {
	if err := s.needRoom(); err != nil && len(readings) > 0 {
		return nil, err
	}
	for _, r := range readings {
		if r.Time < 0 || r.Time >= endOfTime {
			return nil, errs.E(errs.Invalid, "the time of a reading must be between the years 1970 and 9999")
		}
	}
	err = s.with(ctx, id, func(o *org) error {
		if s.unflushed.Load() > 2*FlushAt && o.unflushed.Load() > 1<<20 {
			if err := s.Flush(ctx, id); err != nil {
				return err
			}
		}
		// Memory changes before the commit: if that fails, so has the whole store.
		return o.locked(func() error {
			b := s.db.NewBatch()
			refused = o.journal(b, readings)
			if at != nil {
				o.position = *at
				o.set(b, key(id, keyPosition), binary.AppendUvarint(nil, *at))
			}
			return s.commit(b, pebble.Sync)
		})
	})
	return refused, err
}

func (o *org) journal(b *pebble.Batch, readings []Reading) (refused []Name) {
	var record []byte
	var id, since int64
	grown := 0
	for _, r := range readings {
		c := o.sources[r.Source][r.Channel]
		if c == nil {
			if len(o.sources[r.Source]) >= MaxPerSource || o.channels >= MaxPerOrg {
				refused = append(refused, r.Name)
				continue
			}
			c = &channel{id: o.nextID(), Name: Name{strings.Clone(r.Source), strings.Clone(r.Channel)}}
			o.add(c)
			o.set(b, key(o.id, keyChannel, c.id), appendText(appendText(nil, c.Source), c.Channel))
		}
		if r.Arrival {
			if r.Time <= c.arrival && c.arrival-r.Time < minute {
				r.Time = c.arrival + 1
			}
			c.arrival = r.Time
		}
		p := pointOf(r.Time, r.Value, r.Text)
		record = appendReading(binary.AppendVarint(record, c.id-id), since, p)
		id, since, grown = c.id, p.Time, grown+c.remember(p)
	}
	if o.account(grown); record != nil {
		o.set(b, key(o.id, keyJournal, o.nextID()), record)
	}
	return refused
}

// nextID follows the clock, so that the number of a deleted or lost channel is not reused.
func (o *org) nextID() int64 {
	o.lastID = max(o.lastID+1, time.Now().Unix()<<24)
	return o.lastID
}

// Position returns what Append stored last.
func (s *Store) Position(ctx context.Context, id auth.OrgID) (at uint64, err error) {
	err = s.with(ctx, id, func(o *org) error { return o.locked(func() error { at = o.position; return nil }) })
	return at, err
}

// Unflushed returns the bytes of readings in memory, of all organisations.
func (s *Store) Unflushed() int64 { return s.unflushed.Load() }

// Delete removes a channel with all its data or, without a channel, all of the source.
func (s *Store) Delete(ctx context.Context, id auth.OrgID, name Name) error {
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		return o.locked(func() error {
			b := s.db.NewBatch()
			for _, c := range o.sources[name.Source] {
				if name.Channel == "" || name.Channel == c.Channel {
					o.remove(b, c)
				}
			}
			return s.commit(b, pebble.Sync)
		})
	})
}

func (o *org) remove(b *pebble.Batch, c *channel) {
	_ = b.Delete(key(o.id, keyChannel, c.id), nil)
	_ = b.DeleteRange(key(o.id, keyBlock, c.id), key(o.id, keyBlock, c.id+1), nil)
	o.account(-len(c.head))
	o.channels--
	if delete(o.sources[c.Source], c.Channel); len(o.sources[c.Source]) == 0 {
		delete(o.sources, c.Source)
	}
}
