package tsdb

import (
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A Salvage repairs an Export that has lost some runs of records, so that it can be imported.
//
// It holds a few numbers for each channel, but no names or records: at the end it reads those again.
// So all Records that it is given must be repeatable.
type Salvage struct {
	org      auth.OrgID
	sealer   Sealer
	channels map[int64]*salvagedChannel
	others   map[string][]byte // the horizon and the position, by key
	horizon  int64             // as the Outline has it
	journal  []journalRecord
	outlined bool // the whole Outline is known

	origins   []*origin
	finishing bool          // the origins are being read again
	lost      []ChannelLoss // the first by name, as of the last trimLost
	moreLost  int           // how many trimLost has dropped

	// Without an Outline, the loss is estimated from where the gaps are.
	orphans    map[int64]bool // channels that have blocks, but no record
	gaps       int
	lastKind   byte // of the last record that has passed
	channelGap bool // a gap may have had records of channels
	journalGap bool // a gap may have had records of the journal
}

// An origin is a stream that begins with records of channels.
type origin struct {
	records  Records
	channels int // how many are taken from it
}

// recordedState holds the fields of state that a Salvage needs from a channel's record.
type recordedState struct {
	origin         *origin
	through, bytes int64
	newest         instant
}

type salvagedChannel struct {
	recordedState
	found       int64 // bytes of its blocks
	hasReadings bool  // in a block or in the journal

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
	if s.finishing {
		return
	}
	s.gaps++
	s.channelGap = s.channelGap || s.lastKind <= keyChannel
	s.journalGap = s.journalGap || s.lastKind <= keyJournal
}

// Filter returns the records to import. It drops the blocks of unknown channels, corrects the
// sizes of the others, and asks Import to rebuild those that lost blocks.
func (s *Salvage) Filter(records Records) Records {
	return func(add func(key, value []byte) error) error {
		from := s.newOrigin(records)
		err := records(func(k, value []byte) error {
			s.lastKind = kindOfKey(k)
			switch s.lastKind {
			case keyChannel:
				return s.addChannel(from, k, value)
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

func (s *Salvage) newOrigin(records Records) *origin {
	o := &origin{records: records}
	s.origins = append(s.origins, o)
	return o
}

func (s *Salvage) openChannel(k, value []byte) (channel, error) {
	var d decoder
	d.b, d.err = s.sealer.Open(nil, value, k)
	c := d.channel()
	return c, d.err
}

// addChannel notes a channel, unless it is known.
func (s *Salvage) addChannel(from *origin, k, value []byte) error {
	if s.channels[lastNumber(k)] != nil {
		return nil
	}
	c, err := s.openChannel(k, value)
	if err != nil {
		return err
	}
	from.channels++
	s.channels[lastNumber(k)] = &salvagedChannel{recordedState: recordedState{origin: from, through: c.through, bytes: c.bytes, newest: c.newest}}
	return nil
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

// countJournal counts the unflushed readings that were found. It also subtracts the readings
// that the journal still has from the counts of the lost blocks.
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

// finish adds the records of the channels, and the records that only the Outline had.
func (s *Salvage) finish(add func(key, value []byte) error) error {
	for k, value := range s.others {
		if err := add([]byte(k), value); err != nil {
			return err
		}
	}
	s.finishing = true
	for _, from := range s.origins {
		if err := s.finishChannels(from, add); err != nil {
			return err
		}
	}
	return nil
}

// errNoMoreChannels stops the reading of an origin.
var errNoMoreChannels = errors.New("no more channels follow")

// finishChannels reads an origin again, up to the last channel that is taken from it.
func (s *Salvage) finishChannels(from *origin, add func(key, value []byte) error) error {
	left := from.channels
	if left == 0 {
		return nil
	}
	err := from.records(func(k, value []byte) error {
		if kindOfKey(k) != keyChannel {
			return nil
		}
		c := s.channels[lastNumber(k)]
		if c == nil || c.origin != from {
			return nil
		}
		if err := s.finishChannel(c, k, value, add); err != nil {
			return err
		}
		left--
		if left == 0 {
			return errNoMoreChannels
		}
		return nil
	})
	if errors.Is(err, errNoMoreChannels) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("the records of %d channels could not be read a second time; try again", left)
}

func (s *Salvage) finishChannel(c *salvagedChannel, k, value []byte, add func(key, value []byte) error) error {
	stored, err := s.openChannel(k, value)
	if err != nil {
		return err
	}
	s.noteLoss(stored.Name, c)
	if c.found < c.bytes {
		stored.bytes = c.found
		value = s.sealer.Seal(nil, stored.record(stored.state), k)
	}
	if err := add(k, value); err != nil || !c.mayLackBlocks() {
		return err
	}
	return add(key(s.org, keyRebuild, lastNumber(k)), nil)
}

// BorrowNames looks for the channels that have blocks but no record in another Export or
// Outline of the organisation, after Filter was read. The number of a channel is never reused.
// It returns a new Salvage that knows the names that were found, or nil if there are none.
func (s *Salvage) BorrowNames(other Records) (*Salvage, error) {
	next := NewSalvage(s.org, s.sealer)
	from := next.newOrigin(s.namesOfOrphans(other))
	if err := from.records(func(k, value []byte) error { return next.addChannel(from, k, value) }); err != nil {
		return nil, err
	}
	if len(next.channels) == 0 {
		return nil, nil
	}
	next.origins = append(next.origins, s.origins...)
	for id, c := range s.channels {
		next.channels[id] = &salvagedChannel{recordedState: c.recordedState}
	}
	return next, nil
}

// namesOfOrphans returns the orphans' records from other, reduced to their names.
// Their state is from another time, and Import measures a channel that has no state.
func (s *Salvage) namesOfOrphans(other Records) Records {
	errDone := errors.New("other records follow")
	return func(add func(key, value []byte) error) error {
		err := other(func(k, value []byte) error {
			if kindOfKey(k) != keyChannel {
				return errDone
			}
			if !s.orphans[lastNumber(k)] {
				return nil
			}
			c, err := s.openChannel(k, value)
			if err != nil {
				return err
			}
			return add(k, s.sealer.Seal(nil, appendText(appendText(nil, c.Source), c.Channel), k))
		})
		if errors.Is(err, errDone) {
			return nil
		}
		return err
	}
}
