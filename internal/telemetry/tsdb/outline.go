package tsdb

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A tally counts readings, and knows the period in milliseconds that they are in.
type tally struct {
	count    int64
	from, to int64 // to is excluded
}

func (t *tally) add(count, from, to int64) {
	if t.count == 0 {
		t.from, t.to = from, to
	}
	t.count += count
	t.from, t.to = min(t.from, from), max(t.to, to)
}

// An Outliner makes the outline of one Export: the small records that a Salvage needs to reach its
// readings and to name those that are lost. The outline has the unchanged records of the channels, the
// horizon and the position. It also has the key of each block with its number of points, and for each
// channel a tally of the readings that are only in the journal.
type Outliner struct {
	org    auth.OrgID
	sealer Sealer
	pace   func()
	pages  map[int64][]outlinedChannel // by page and slot, which takes half the memory of a map of channels
	plain  []byte
}

type outlinedChannel struct {
	through   int64
	unflushed tally
}

// NewOutliner returns an Outliner that calls pace for each record of the journal, because it passes
// none of them on.
func NewOutliner(org auth.OrgID, sealer Sealer, pace func()) *Outliner {
	return &Outliner{org: org, sealer: sealer, pace: pace, pages: map[int64][]outlinedChannel{}}
}

// Outline returns the outline of the export. If reading the outline was stopped among the blocks,
// Outline may be called again with the records that follow any block.
func (o *Outliner) Outline(export Records) Records {
	return func(add func(key, value []byte) error) error {
		if err := export(func(k, value []byte) error { return o.record(k, value, add) }); err != nil {
			return err
		}
		for _, number := range slices.Sorted(maps.Keys(o.pages)) {
			if err := o.tallies(number, add); err != nil {
				return err
			}
		}
		return nil
	}
}

// tallies passes the tallies of a page's channels to add.
func (o *Outliner) tallies(number int64, add func(key, value []byte) error) error {
	for slot, c := range o.pages[number] {
		t := c.unflushed
		if t.count == 0 {
			continue
		}
		var value []byte
		for _, n := range [...]int64{t.count, t.from, t.to} {
			value = binary.AppendVarint(value, n)
		}
		if err := add(key(o.org, keyUnflushed, number+int64(slot)), value); err != nil {
			return err
		}
	}
	return nil
}

// record passes the outline's form of one record to add.
func (o *Outliner) record(k, value []byte, add func(key, value []byte) error) error {
	// A record that cannot be opened has no readings to lose, and must not stop a backup.
	var d decoder
	d.b, d.err = o.sealer.Open(o.plain[:0], value, k)
	o.plain = d.b
	switch kind := kindOfKey(k); kind {
	case keyChannel:
		id := lastNumber(k)
		slots := o.pages[pageOf(id)]
		for len(slots) <= slotOf(id) {
			slots = append(slots, outlinedChannel{through: math.MaxInt64}) // nothing counts for a channel without a record
		}
		slots[slotOf(id)].through = d.channel().through
		o.pages[pageOf(id)] = slots
	case keyJournal4, keyJournal:
		o.pace()
		d.storedEntries(kind, func(e entry) {
			slots, i := o.pages[pageOf(e.channel)], slotOf(e.channel)
			if i < len(slots) && lastNumber(k) > slots[i].through {
				slots[i].unflushed.add(1, e.point.Time, e.point.Time+1)
			}
		})
		return nil
	case keyBlock:
		d.number() // the version
		return add(k, binary.AppendUvarint(nil, d.number()))
	}
	return add(k, value)
}

// An outlinedBlock is a block that an Outline lists.
type outlinedBlock struct {
	start  instant
	points int64
	found  bool // in the Export
}

// ReadOutline reads the Outline of the Export. Call it before Filter. If it fails, the
// Salvage uses the channels that were read so far, and can only estimate the loss.
func (s *Salvage) ReadOutline(outline Records) error {
	from := s.newOrigin(outline)
	err := outline(func(k, value []byte) error {
		d := decoder{b: value}
		switch kindOfKey(k) {
		case keyChannel:
			return s.addChannel(from, k, value)
		case keyBlock:
			id, t, start := parseBlockKey(s.org, k)
			if c := s.channels[id]; c != nil {
				c.blocks[t] = append(c.blocks[t], outlinedBlock{start: start, points: int64(d.number())})
			}
		case keyUnflushed:
			if c := s.channels[lastNumber(k)]; c != nil {
				c.unflushed = tally{count: d.signed(), from: d.signed(), to: d.signed()}
			}
		case keyHorizon:
			d.b, d.err = s.sealer.Open(nil, value, k)
			s.horizon = d.signed()
			s.others[string(k)] = bytes.Clone(value)
		default:
			s.others[string(k)] = bytes.Clone(value)
		}
		return d.err
	})
	s.outlined = err == nil
	return err
}

// blockAt returns the outlined block where a point at that time belongs, or nil.
func (c *salvagedChannel) blockAt(t tier, at instant) *outlinedBlock {
	after, _ := slices.BinarySearchFunc(c.blocks[t], at, func(b outlinedBlock, at instant) int {
		if at.before(b.start) {
			return 1
		}
		return -1
	})
	if after == 0 {
		return nil
	}
	return &c.blocks[t][after-1]
}
