package tsdb

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// maxHead is the size at which Append moves a channel's head into its blocks. A query
// decodes the whole head, so this bounds its memory.
const maxHead = 16 << 10

// An Outcome says what Append did with a reading. The values are sent between processes.
type Outcome byte

// The outcomes. Up to Moved, and with Replacing, the history has the reading.
const (
	Stored     Outcome = iota
	Repeated           // it was there already
	Returned           // it was there already, and now comes after the other values at its time
	Moved              // its time had MaxPerTime values, so it is stored at its arrival
	Aggregated         // only an aggregate is left of its period, and may include it
	Crowded            // its time has MaxPerTime values
	NoChannel          // it would exceed MaxPerSource or the organisation's limit
	OverQuota          // the organisation has used its bytes; see quotaFor
	Replacing          // it is stored, after another value at its time, and has Reading.IsAmount
)

// Kept reports whether the history has the reading.
func (o Outcome) Kept() bool { return o <= Moved || o == Replacing }

// Append durably stores readings, together with the caller's position in its queue, if given.
// It returns the outcome of each reading. Only a call without readings sets the position back.
func (s *Store) Append(ctx context.Context, id auth.OrgID, readings []Reading, at *Position) ([]Outcome, error) {
	quota, err := s.options.Quota(ctx, id)
	if err != nil {
		return nil, err
	}
	maxChannels, err := s.options.MaxChannels(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.AppendBatch(ctx, id, NewBatch(readings, at, Usage{Bytes: quota, Channels: maxChannels}))
}

// NewBatch returns the Batch that Append stores.
func NewBatch(readings []Reading, at *Position, limit Usage) Batch {
	b := Batch{Readings: readings, Limit: limit}
	if at != nil {
		b.Queue, b.Progress = at.Queue, &Progress{Position: at.Offset}
		b.Reset = len(readings) == 0
	}
	return b
}

// A Batch is one commit of readings.
type Batch struct {
	Readings PackedReadings
	Limit    Usage     // of the organisation in this store
	Progress *Progress // nil: the readings are from no queue
	Queue    int       // that Progress is about
	Reset    bool      // Progress replaces the stored one, even if that is further
	// Token, unless it is 0, makes a retry harmless: the queue's last batch is not stored again.
	Token uint64
}

// CheckTimes returns an error unless all readings have times that can be stored.
func CheckTimes(readings []Reading) error {
	for i := range readings {
		if r := &readings[i]; r.Time < 0 || r.Time >= endOfTime || r.Nanos < 0 || r.Nanos >= nanosPerMilli {
			return errs.E(errs.Invalid, "the time of a reading must be between the years 1970 and 9999")
		}
	}
	return nil
}

// AppendBatch is Append for a caller who divides readings and limits among several stores.
func (s *Store) AppendBatch(ctx context.Context, id auth.OrgID, b Batch) (outcomes []Outcome, err error) {
	needRoom := s.needRoom
	if b.Progress == nil {
		needRoom = s.needRoomToImport
	}
	if err := needRoom(); err != nil && len(b.Readings) > 0 {
		return nil, err
	}
	if err := CheckTimes(b.Readings); err != nil {
		return nil, err
	}
	if b.Progress == nil {
		b.Queue = noQueue
	}
	err = s.with(ctx, id, func(o *org) error {
		if err := o.flushIfOverdue(ctx); err != nil {
			return err
		}
		a := appender{maxChannels: b.Limit.Channels}
		err := o.change(ctx, pebble.Sync, func(e *edit) error {
			stored := o.queues[b.Queue]
			if stored.receipt.isFor(b.Token) {
				outcomes = stored.receipt.outcomes()
				return nil
			}
			a.edit, e.eager = e, true
			a.progress, a.quota = stored.progress, o.quotaFor(b)
			outcomes = a.addAll(b.Readings)
			e.writePosition(b.Queue, stored.progress.after(b), newReceipt(b.Token, outcomes))
			return a.err
		})
		if err != nil {
			return err
		}
		// Commit point: the readings are durable.
		if err := o.rewrite(context.WithoutCancel(ctx), slices.Sorted(maps.Keys(a.full)), (*edit).spill); err != nil {
			s.options.Log.Warn("history: cannot merge readings into a block; they stay in the journal", "org", id, "err", err)
		}
		return nil
	})
	return outcomes, err
}

// An appender builds the batch of one Append, while the organisation is locked.
type appender struct {
	*edit
	quota       int64
	maxChannels int64
	progress    Progress // of the batch's queue
	journal     journalWriter
	lookups     map[int64]*lookup
	full        map[int64]bool // channels whose heads have reached maxHead
	err         error          // the index could not be read; it ends the Append

	// The last reading's source. An event's readings follow one another.
	source string
	refs   []ref
	nth    int     // how many readings of the source there were in a row
	order  [64]int // by nth, where in refs the last source had that reading's channel
}

func (a *appender) addAll(readings []Reading) []Outcome {
	outcomes := make([]Outcome, len(readings))
	a.journal.record = make([]byte, 0, len(readings)*usualEntry)
	a.full = map[int64]bool{}
	for i := range readings {
		outcomes[i] = a.add(&readings[i])
		if a.err != nil {
			return nil
		}
	}
	a.writeJournal(a.journal.record)
	return outcomes
}

func (e *edit) writeJournal(record []byte) {
	if len(record) > 0 {
		e.o.account(int64(len(record)))
		e.set(key(e.o.id, keyJournal, e.nextID()), record)
	}
}

func (a *appender) add(r *Reading) Outcome {
	if r.Resent != 0 && a.progress.Covers(r) {
		return Repeated
	}
	overQuota := a.bytes >= a.quota
	id, found := a.find(&r.Name)
	if !found {
		if a.err != nil || len(a.refs) >= MaxPerSource || a.channels >= a.maxChannels {
			return NoChannel
		}
		if overQuota {
			return OverQuota
		}
		id, a.err = a.create(r.Name, a.refs)
		if a.err != nil {
			return NoChannel
		}
		a.refs = a.o.sources[r.Source]
	}
	h, err := a.o.head(pageOf(id))
	if err != nil || slotOf(id) >= len(h.slots) {
		a.err = cmp.Or(err, errRecord)
		return NoChannel
	}
	e := entry{channel: id, arrived: r.Arrived, arrival: r.Arrival}
	outcome := a.place(h, id, r, &e.point)
	if overQuota && (outcome == Stored || outcome == Moved || outcome == Replacing) {
		outcome = OverQuota
	}
	e.store = outcome.Kept() && outcome != Repeated
	if !e.store && e.arrived == 0 {
		return outcome
	}
	a.journal.add(&e)
	h.add(&e)
	if e.store {
		a.bytes += e.point.cost()
		if l := a.lookups[id]; l != nil {
			l.add(e.point)
		}
	}
	if h.slots[slotOf(id)].size >= maxHead {
		a.full[id] = true
	}
	return outcome
}

// find returns the number of a channel. Events mostly have the same channels in the same order,
// so it first tries where the last event had its channel.
func (a *appender) find(name *Name) (id int64, found bool) {
	if a.nth == 0 || a.source != name.Source {
		a.source, a.nth = name.Source, 0
		a.refs, a.err = a.o.source(name.Source)
	}
	i := &a.order[a.nth%len(a.order)]
	a.nth++
	if *i >= len(a.refs) || a.refs[*i].name.Value() != name.Channel {
		*i, found = findRef(a.refs, name.Channel)
		if !found {
			return 0, false
		}
	}
	return a.refs[*i].id, true
}

// place sets p to the point that a reading becomes, and returns whether it is new.
func (a *appender) place(h *head, id int64, r *Reading, p *Point) Outcome {
	r.fill(p)
	if h.slots[slotOf(id)].newest().before(p.instant()) {
		return Stored
	}
	if r.Arrival {
		a.atArrival(h, id, p)
		return Stored
	}
	outcome := a.lookup(h, id).classify(*p)
	if r.IsAmount && (outcome == Returned || outcome == Stored && a.lookup(h, id).has(p.instant())) {
		return Replacing
	}
	if outcome == Crowded && r.Arrived != 0 {
		p.Time, p.Nanos = r.Arrived, 0
		a.atArrival(h, id, p)
		return Moved
	}
	return outcome
}

// atArrival gives a point without a time of its own the next free nanosecond, so that
// equal values of one millisecond stay apart and in order.
func (a *appender) atArrival(h *head, id int64, p *Point) {
	s, at := &h.slots[slotOf(id)], p.instant()
	if s.arrival {
		at = at.following(s.newest())
	}
	if !s.newest().before(at) {
		at = a.lookup(h, id).freeFrom(at)
	}
	p.Time, p.Nanos = at.milli, at.nanos
}

// following returns a time of arrival that is after the previous one, unless the server's clock was set back.
func (t instant) following(previous instant) instant {
	if previous.before(t) || previous.milli-t.milli >= minute {
		return t
	}
	return previous.next()
}

func (a *appender) lookup(h *head, id int64) *lookup {
	if l := a.lookups[id]; l != nil {
		return l
	}
	if a.lookups == nil {
		a.lookups = map[int64]*lookup{}
	}
	l := &lookup{a: a, log: h, blocks: newBlocks(a.o, a.blocks.it, id), hour: -1}
	a.lookups[id] = l
	a.err = a.o.readPage(&l.page, pageOf(id), id)
	if len(l.page.channels) == 0 { // this Append has created it
		l.page.channels = []channel{{id: id}}
	}
	c := &l.page.channels[0]
	c.apply(l.entries())
	l.last = c.last
	return l
}

// Position returns the offset that Append stored last for a queue.
func (s *Store) Position(ctx context.Context, id auth.OrgID, queue int) (uint64, error) {
	status, err := s.Status(ctx, id)
	return status.Progress[queue].Position, err
}

// Progress is Position, with the sources whose readings are stored beyond it.
func (s *Store) Progress(ctx context.Context, id auth.OrgID, queue int) (Progress, error) {
	status, err := s.Status(ctx, id)
	return status.Progress[queue], err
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
