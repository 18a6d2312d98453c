package tsdb

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A key is a version, the organisation, a kind and some numbers. Every value is
// sealed together with its key. The kinds are stored, and load relies on their order.
const (
	keyVersion = 1

	keyChannel  = 'c' // channel: its name and state
	keyHorizon  = 'h' // before this time no minutes are left
	keyJournal4 = 'j' // sequence number, up to stored format 4
	keyJournal  = 'k' // sequence number
	keyPosition = 'p'
	keyBlock    = 'x' // channel, tier, time of the first point
	keyEnd      = 0xff

	// These are never in the store.
	keyRebuild   = 'r' // channel: asks Import to rebuild it
	keyUnflushed = 'u' // channel: in an Outline, its readings that are only in the journal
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

// kindOfKey returns the kind of a key, or 0 if it is too short.
func kindOfKey(key []byte) byte {
	at := 2 + len(orgOfKey(key))
	if at >= len(key) {
		return 0
	}
	return key[at]
}

// An org is the history of one organisation.
type org struct {
	s         *Store
	id        auth.OrgID
	unflushed atomic.Int64 // bytes of the journal
	channels  atomic.Int64 // how many there are; changed under mu

	tending sync.Mutex // held during Flush, Expire and Delete; taken before mu

	mu       sync.Mutex // guards the fields below and the channels; held while they are committed
	sealer   Sealer     // nil until loaded
	sources  map[string]map[string]*channel
	bytes    int64 // the sizes of all channels
	lastID   int64 // of channels and journal records
	position uint64
	horizon  int64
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
	if err != nil {
		return err
	}
	o.sealer = sealer
	if err := o.read(); err != nil {
		o.sealer = nil
		return err
	}
	return nil
}

// read replaces what is in memory by what is stored.
func (o *org) read() error {
	it, err := o.s.db.NewIter(&pebble.IterOptions{LowerBound: key(o.id, 0), UpperBound: key(o.id, keyBlock)})
	if err != nil {
		return err
	}
	o.sources, o.bytes, o.position, o.horizon = map[string]map[string]*channel{}, 0, 0, 0
	o.channels.Store(0)
	o.account(-o.unflushed.Load())
	byID := map[int64]*channel{}
	for it.First(); it.Valid() && err == nil; it.Next() {
		var d decoder
		d.b, d.err = o.sealer.Open(nil, it.Value(), it.Key())
		switch kind := it.Key()[2+len(o.id)]; kind {
		case keyChannel:
			id := lastNumber(it.Key())
			byID[id] = o.readChannel(&d, id)
		case keyHorizon:
			o.horizon = d.signed()
		case keyJournal4, keyJournal:
			number := lastNumber(it.Key())
			o.lastID = max(o.lastID, number)
			o.account(int64(len(d.b)))
			if kind == keyJournal4 {
				o.replayFormat4(&d, number, byID)
			} else {
				o.replay(&d, number, byID)
			}
		case keyPosition:
			o.position = d.number()
		}
		err = d.err
	}
	return errors.Join(err, it.Close())
}

// readChannel adds the channel of a record. It leaves an error in d.
func (o *org) readChannel(d *decoder, id int64) *channel {
	c := newChannel(id, Name{d.text(), d.text()})
	if len(d.b) > 0 {
		c.state = d.state()
	} else if d.err == nil {
		d.err = o.measure(c)
	}
	o.lastID = max(o.lastID, id, c.through)
	o.add(c)
	return c
}

func (o *org) add(c *channel) {
	if o.sources[c.Source] == nil {
		o.sources[c.Source] = map[string]*channel{}
	}
	o.sources[c.Source][c.Channel] = c
	o.channels.Add(1)
	o.bytes += c.size()
}

func (o *org) account(bytes int64) {
	o.unflushed.Add(bytes)
	o.s.unflushed.Add(bytes)
}

// sealings lends the space for a sealed record, until the batch has copied it.
var sealings = sync.Pool{New: func() any { return new([]byte) }}

// set seals and writes a record, and returns its size.
func (o *org) set(b *pebble.Batch, key, value []byte) int64 {
	sealed := sealings.Get().(*[]byte)
	defer sealings.Put(sealed)
	*sealed = o.sealer.Seal((*sealed)[:0], value, key)
	_ = b.Set(key, *sealed, nil) // fails only on a closed batch
	return int64(len(key) + len(*sealed))
}
