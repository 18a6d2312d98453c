package tsdb

import (
	"bytes"
	"errors"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Salvage makes an Export fit for Import of which some runs of records were lost.
type Salvage struct {
	org      auth.OrgID
	sealer   Sealer
	channels map[int64]*salvagedChannel
	others   map[string][]byte // the horizon and the position, by key
	horizon  int64             // as the Outline has it
	journal  []journalRecord
	outlined bool // the whole Outline is known

	// Without an Outline, the loss is estimated from where the gaps are.
	orphans    map[int64]bool // channels that have blocks, but no record
	gaps       int
	lastKind   byte // of the last record that has passed
	channelGap bool // a gap may have had records of channels
	journalGap bool // a gap may have had records of the journal
}

type salvagedChannel struct {
	channel
	key, value  []byte // of its record
	found       int64  // bytes of its blocks
	hasReadings bool   // in a block or in the journal

	blocks    [days + 1][]outlinedBlock // by tier, in order
	unflushed tally                     // outlined readings that are only in the journal
	journaled int64                     // how many of those were found

	from, to int64 // the start of its last raw block before the first gap, and of its first after the last
	gaps     int   // before its last raw block
}

// mayLackBlocks reports whether the blocks that were found are fewer than the record says, or
// the record has only a name.
func (c *salvagedChannel) mayLackBlocks() bool {
	return c.found < c.bytes || c.bytes == 0 && c.found > 0
}

// A journalRecord is an opened record of the journal.
type journalRecord struct {
	kind   byte
	number int64
	plain  []byte
}

// NewSalvage returns a Salvage for the Export of an organisation with this key.
func NewSalvage(org auth.OrgID, sealer Sealer) *Salvage {
	return &Salvage{org: org, sealer: sealer, channels: map[int64]*salvagedChannel{}, others: map[string][]byte{}, orphans: map[int64]bool{}}
}

// Gap says that records are missing at the present point of the Export.
func (s *Salvage) Gap() {
	s.gaps++
	s.channelGap = s.channelGap || s.lastKind <= keyChannel
	s.journalGap = s.journalGap || s.lastKind <= keyJournal
}

// Filter returns the records to import. It drops the blocks of unknown channels, corrects the
// sizes of the others, and asks Import to rebuild those that lost blocks.
func (s *Salvage) Filter(records Records) Records {
	return func(add func(key, value []byte) error) error {
		err := records(func(k, value []byte) error {
			s.lastKind = kindOfKey(k)
			switch s.lastKind {
			case keyChannel:
				if s.channels[lastNumber(k)] != nil {
					return nil
				}
				return s.addChannel(k, value)
			case keyJournal4, keyJournal:
				plain, err := s.sealer.Open(nil, value, k)
				if err != nil {
					return err
				}
				s.journal = append(s.journal, journalRecord{s.lastKind, lastNumber(k), plain})
			case keyBlock:
				if !s.addBlock(k, value) {
					return nil
				}
			default:
				delete(s.others, string(k))
			}
			return add(k, value)
		})
		if err != nil {
			return err
		}
		if err := s.countJournal(); err != nil {
			return err
		}
		return s.finish(add)
	}
}

func (s *Salvage) addChannel(k, value []byte) error {
	var d decoder
	d.b, d.err = s.sealer.Open(nil, value, k)
	s.channels[lastNumber(k)] = &salvagedChannel{channel: d.channel(), key: bytes.Clone(k), value: bytes.Clone(value)}
	return d.err
}

// addBlock counts a block, and reports whether its channel is known.
func (s *Salvage) addBlock(k, value []byte) bool {
	id, t, start := parseBlockKey(s.org, k)
	c := s.channels[id]
	if c == nil {
		s.orphans[id] = true
		return false
	}
	c.found += int64(len(k) + len(value))
	if b := c.blockAt(t, start); b != nil && b.start == start {
		b.found = true
	}
	if t != raw {
		return true
	}
	c.hasReadings = true
	if s.gaps == 0 {
		c.from = start.milli
	} else if c.gaps < s.gaps {
		c.to, c.gaps = start.milli, s.gaps
	}
	return true
}

// countJournal counts the unflushed readings that were found, and takes those that the
// journal repeats off the lost blocks.
func (s *Salvage) countJournal() error {
	type reading struct {
		channel int64
		point   Point
	}
	seed := maphash.MakeSeed()
	counted := map[uint64]struct{}{} // the journal may have a reading twice
	for _, r := range s.journal {
		d := decoder{b: r.plain}
		d.storedEntries(r.kind, func(e entry) {
			c := s.channels[e.channel]
			if c == nil {
				return
			}
			c.hasReadings = true
			if r.number > c.through {
				c.journaled++
				return
			}
			b := c.blockAt(raw, e.point.instant())
			if b == nil || b.found {
				return
			}
			hash := maphash.Comparable(seed, reading{e.channel, e.point})
			if _, again := counted[hash]; !again {
				counted[hash] = struct{}{}
				b.points--
			}
		})
		if d.err != nil {
			return d.err
		}
	}
	s.journal = nil
	return nil
}

// finish adds the records of the channels, and what only the Outline had.
func (s *Salvage) finish(add func(key, value []byte) error) error {
	for k, value := range s.others {
		if err := add([]byte(k), value); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.channels)) {
		c := s.channels[id]
		value := c.value
		if c.found < c.bytes {
			corrected := c.state
			corrected.bytes = c.found
			value = s.sealer.Seal(nil, c.record(corrected), c.key)
		}
		if err := add(c.key, value); err != nil {
			return err
		}
		if c.mayLackBlocks() {
			if err := add(key(s.org, keyRebuild, id), nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// BorrowNames looks for the channels that have blocks but no record in another Export or
// Outline of the organisation, after Filter was read. The number of a channel is never reused.
// It returns a new Salvage that knows the names that were found, or nil if there are none.
func (s *Salvage) BorrowNames(other Records) (*Salvage, error) {
	errDone := errors.New("no more channels follow")
	next := NewSalvage(s.org, s.sealer)
	err := other(func(k, value []byte) error {
		if kindOfKey(k) != keyChannel {
			return errDone
		}
		if !s.orphans[lastNumber(k)] {
			return nil
		}
		var d decoder
		d.b, d.err = s.sealer.Open(nil, value, k)
		c := d.channel()
		if d.err != nil {
			return d.err
		}
		// The state is of another time. Import measures a channel that has none.
		return next.addChannel(k, s.sealer.Seal(nil, appendText(appendText(nil, c.Source), c.Channel), k))
	})
	if err != nil && !errors.Is(err, errDone) {
		return nil, err
	}
	if len(next.channels) == 0 {
		return nil, nil
	}
	for _, c := range s.channels {
		if err := next.addChannel(c.key, c.value); err != nil {
			return nil, err
		}
	}
	return next, nil
}
