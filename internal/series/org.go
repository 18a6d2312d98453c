package series

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
)

// A key is a version, the organisation, a kind and some numbers. Every value is
// sealed together with its key. The kinds are stored, and load relies on their order.
const (
	keyVersion = 1

	keyChannel  = 'c' // channel: its name
	keyHorizon  = 'h' // before this time only hours and days are left
	keyJournal  = 'j' // sequence number
	keyPosition = 'p'
	keyBlock    = 'x' // channel, tier, time of the first point
	keyEnd      = 0xff
)

func key(org auth.OrgID, kind byte, numbers ...int64) []byte {
	k := append(append(append(make([]byte, 0, 32), keyVersion, byte(len(org))), org...), kind)
	for _, n := range numbers {
		k = binary.BigEndian.AppendUint64(k, uint64(n))
	}
	return k
}

func lastNumber(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[len(key)-8:])) }

func orgOfKey(key []byte) []byte {
	if len(key) < 2 || len(key) < 2+int(key[1]) {
		return nil
	}
	return key[2 : 2+int(key[1])]
}

// An org is the history of one organisation.
type org struct {
	s         *Store
	id        auth.OrgID
	unflushed atomic.Int64

	tending sync.Mutex // held during Flush, Expire and Delete; taken before mu

	mu       sync.Mutex // guards the fields below and the channels; held while they are committed
	sealer   Sealer     // nil until loaded
	sources  map[string]map[string]*channel
	channels int
	lastID   int64 // of channels and journal records
	position uint64
	horizon  int64
}

type channel struct {
	Name
	id      int64
	head    []byte // readings that are only in the journal, in order of arrival
	since   int64  // the time that the first of them counts from
	until   int64  // the time of the last of them
	arrival int64  // the last time given to a reading without one
}

// with runs fn with an organisation, which it loads on first use.
func (s *Store) with(ctx context.Context, id auth.OrgID, fn func(*org) error) error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return errs.E(errs.Unavailable, "the server is stopping")
	}
	o := s.orgs[id]
	if o == nil {
		o = &org{s: s, id: id}
		s.orgs[id] = o
	}
	s.users.Add(1)
	s.mu.Unlock()
	defer s.users.Done()
	if err := context.Cause(s.life); err != nil {
		return err
	}
	if err := o.locked(func() error { return o.load(ctx) }); err != nil {
		return err
	}
	return fn(o)
}

func (o *org) locked(fn func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return fn()
}

func (o *org) load(ctx context.Context) error {
	if o.sealer != nil {
		return nil
	}
	sealer, err := o.s.options.Sealer(ctx, o.id)
	if err == nil {
		err = o.read(sealer)
	}
	if err == nil {
		o.sealer = sealer
	}
	return err
}

// read replaces what is in memory by what is stored.
func (o *org) read(sealer Sealer) error {
	it, err := o.s.db.NewIter(&pebble.IterOptions{LowerBound: key(o.id, 0), UpperBound: key(o.id, keyBlock)})
	if err != nil {
		return err
	}
	o.sources, o.channels, o.position, o.horizon = map[string]map[string]*channel{}, 0, 0, 0
	o.account(-int(o.unflushed.Load()))
	byID := map[int64]*channel{}
	for it.First(); it.Valid() && err == nil; it.Next() {
		var d decoder
		d.b, d.err = sealer.Open(nil, it.Value(), it.Key())
		switch it.Key()[2+len(o.id)] {
		case keyChannel:
			c := &channel{id: lastNumber(it.Key()), Name: Name{d.text(), d.text()}}
			byID[c.id], o.lastID = c, max(o.lastID, c.id)
			o.add(c)
		case keyHorizon:
			o.horizon = d.signed()
		case keyJournal:
			o.lastID = max(o.lastID, lastNumber(it.Key()))
			for id, p := int64(0), (Point{}); len(d.b) > 0; {
				id, p = id+d.signed(), d.reading(p.Time)
				if c := byID[id]; c != nil { // otherwise it was deleted
					c.arrival = p.Time
					o.account(c.remember(p))
				}
			}
		case keyPosition:
			o.position = d.number()
		}
		err = d.err
	}
	return errors.Join(err, it.Close())
}

func (o *org) add(c *channel) {
	if o.sources[c.Source] == nil {
		o.sources[c.Source] = map[string]*channel{}
	}
	o.sources[c.Source][c.Channel] = c
	o.channels++
}

func (o *org) account(bytes int) {
	o.unflushed.Add(int64(bytes))
	o.s.unflushed.Add(int64(bytes))
}

func (o *org) set(b *pebble.Batch, key, value []byte) {
	_ = b.Set(key, o.sealer.Seal(nil, value, key), nil) // fails only on a closed batch
}

// remember adds a reading to the head, and returns the bytes that took.
func (c *channel) remember(p Point) int {
	before := len(c.head)
	c.head, c.until = appendReading(c.head, c.until, p), p.Time
	return len(c.head) - before
}
