package tsdb

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// maxHead is the size at which Append moves a channel's head into its blocks. A query
// decodes the whole head, so this bounds its memory.
const maxHead = 16 << 10

// An Outcome says what Append did with a reading. The values are sent between processes.
type Outcome byte

// The outcomes. Up to Moved, the history has the reading.
const (
	Stored     Outcome = iota
	Repeated           // it was there already
	Returned           // it was there already, and now comes after the other values at its time
	Moved              // its time had MaxPerTime values, so it is stored at its arrival
	Aggregated         // only an aggregate is left of its period, and may include it
	Crowded            // its time has MaxPerTime values
	NoChannel          // it would exceed MaxPerSource or MaxPerOrg
	OverQuota          // the organisation has used its bytes
)

// Kept reports whether the history has the reading.
func (o Outcome) Kept() bool { return o <= Moved }

// Append durably stores readings, together with the caller's position in its queue, if given.
// It returns the outcome of each reading.
func (s *Store) Append(ctx context.Context, id auth.OrgID, readings []Reading, at *uint64) (outcomes []Outcome, err error) {
	if err := s.needRoom(); err != nil && len(readings) > 0 {
		return nil, err
	}
	for i := range readings {
		if r := &readings[i]; r.Time < 0 || r.Time >= endOfTime || r.Nanos < 0 || r.Nanos >= nanosPerMilli {
			return nil, errs.E(errs.Invalid, "the time of a reading must be between the years 1970 and 9999")
		}
	}
	quota, err := s.options.Quota(ctx, id)
	if err != nil {
		return nil, err
	}
	err = s.with(ctx, id, func(o *org) error {
		if s.unflushed.Load() > 2*MaxFlushAt && o.unflushed.Load() > 1<<20 {
			if err := s.Flush(ctx, id); err != nil {
				return err
			}
		}
		// Memory changes before the commit: if that fails, so has the whole store.
		return o.locked(func() error {
			it, err := s.db.NewIter(nil)
			if err != nil {
				return err
			}
			a := appender{o: o, batch: s.db.NewBatch(), it: it, quota: quota, growth: newGrowth()}
			outcomes = a.addAll(readings)
			if at != nil {
				o.position = *at
				o.set(a.batch, key(id, keyPosition), binary.AppendUvarint(nil, *at))
			}
			return errors.Join(it.Close(), s.commitGrowth(a.batch, pebble.Sync, a.growth))
		})
	})
	return outcomes, err
}

// An appender builds the batch of one Append, while the organisation is locked.
type appender struct {
	o       *org
	batch   *pebble.Batch
	it      *pebble.Iterator
	quota   int64
	growth  *growth
	journal journalWriter
	lookups map[*channel]*lookup
	full    []*channel // whose heads have reached maxHead

	// The last reading's source and channel. An event's readings follow one another.
	source string
	last   *channel
}

func (a *appender) addAll(readings []Reading) []Outcome {
	outcomes := make([]Outcome, len(readings))
	a.journal.record = make([]byte, 0, len(readings)*usualEntry)
	for i := range readings {
		outcomes[i] = a.add(&readings[i])
	}
	if record := a.journal.record; len(record) > 0 {
		a.o.account(int64(len(record)))
		a.o.set(a.batch, key(a.o.id, keyJournal, a.o.nextID()), record)
	}
	for _, c := range a.full {
		c.full = false
		if err := a.spill(c); err != nil {
			a.o.s.options.Log.Warn("history: cannot merge readings into a block; they stay in the journal", "org", a.o.id, "err", err)
		}
	}
	return outcomes
}

func (a *appender) add(r *Reading) Outcome {
	o := a.o
	overQuota := o.bytes >= a.quota
	c := a.channel(r.Name)
	if c == nil {
		if len(o.sources[r.Source]) >= MaxPerSource || o.channels.Load() >= MaxPerOrg {
			return NoChannel
		}
		if overQuota {
			return OverQuota
		}
		c = newChannel(o.nextID(), r.Name)
		o.add(c)
		o.set(a.batch, key(o.id, keyChannel, c.id), c.record(c.state))
	}
	e := entry{channel: c.id, arrived: r.Arrived, arrival: r.Arrival}
	outcome := a.place(c, r, &e.point)
	if overQuota && (outcome == Stored || outcome == Moved) {
		outcome = OverQuota
	}
	e.store = outcome.Kept() && outcome != Repeated
	if !e.store && e.arrived == 0 {
		return outcome
	}
	a.journal.add(&e)
	o.apply(c, &e)
	if l := a.lookups[c]; l != nil && e.store {
		l.add(e.point)
	}
	if len(c.head) >= maxHead && !c.full && !c.busy {
		c.full = true
		a.full = append(a.full, c)
	}
	return outcome
}

// channel returns the channel of a name, or nil. A source's events mostly have the same
// channels, so it first tries the one that came next in the last event.
func (a *appender) channel(name Name) *channel {
	previous := a.last
	if previous == nil || a.source != name.Source {
		a.source, a.last = name.Source, a.o.sources[name.Source][name.Channel]
		return a.last
	}
	if c := previous.next; c == nil || c.removed || c.Channel != name.Channel {
		previous.next = a.o.sources[name.Source][name.Channel]
	}
	a.last = previous.next
	return a.last
}

// place sets p to the point that a reading becomes, and returns whether it is new.
func (a *appender) place(c *channel, r *Reading, p *Point) Outcome {
	r.fill(p)
	if r.Arrival {
		a.atArrival(c, p)
		return Stored
	}
	if c.newest.before(p.instant()) {
		return Stored
	}
	outcome := a.lookup(c).classify(*p)
	if outcome == Crowded && r.Arrived != 0 {
		p.Time, p.Nanos = r.Arrived, 0
		a.atArrival(c, p)
		return Moved
	}
	return outcome
}

// atArrival gives a point without a time of its own the next free nanosecond, so that
// equal values of one millisecond stay apart and in order.
func (a *appender) atArrival(c *channel, p *Point) {
	at := p.instant()
	if !c.arrival.before(at) && c.arrival.milli-at.milli < minute { // unless the server's clock was set back
		at = c.arrival.next()
	}
	for !c.newest.before(at) && a.lookup(c).has(at) {
		at = at.next()
	}
	c.arrival = at
	p.Time, p.Nanos = at.milli, at.nanos
}

func (a *appender) lookup(c *channel) *lookup {
	if a.lookups == nil {
		a.lookups = map[*channel]*lookup{}
	}
	if a.lookups[c] == nil {
		a.lookups[c] = newLookup(c, newBlocks(a.o, a.it, c.id))
	}
	return a.lookups[c]
}

// spill moves a channel's head into its blocks. After an error nothing has changed.
func (a *appender) spill(c *channel) error {
	b := a.o.s.db.NewBatch()
	defer b.Close()
	x := newBlocks(a.o, a.it, c.id)
	x.growth = a.growth
	f := a.o.freeze(c)
	if err := f.flush(b, x); err != nil {
		return err
	}
	f.save(b, x)
	if err := a.batch.Apply(b, nil); err != nil {
		return err
	}
	a.o.settle(f)
	return nil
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

// Unflushed returns the bytes in the journals of all organisations. Memory holds no more readings than those.
func (s *Store) Unflushed() int64 { return s.unflushed.Load() }

// Bytes returns what an organisation's history counts against its quota.
func (s *Store) Bytes(ctx context.Context, id auth.OrgID) (bytes int64, err error) {
	err = s.with(ctx, id, func(o *org) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		bytes = o.bytes
		return nil
	})
	return bytes, err
}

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
	o.bytes -= c.size()
	o.channels.Add(-1)
	c.removed = true
	if delete(o.sources[c.Source], c.Channel); len(o.sources[c.Source]) == 0 {
		delete(o.sources, c.Source)
	}
}
