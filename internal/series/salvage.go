package series

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
)

// A Salvage makes an Export fit for Import of which some runs of records were lost.
type Salvage struct {
	org      auth.OrgID
	sealer   Sealer
	channels map[int64]*salvagedChannel
	orphans  map[int64]bool // channels that have blocks, but no record
	gaps     int
	inBlocks bool // the first block has passed
	loss     Loss
}

type salvagedChannel struct {
	channel
	key, value []byte // of its record
	found      int64  // bytes of its blocks
	from, to   int64  // the start of its last raw block before the first gap, and of its first after the last
	gaps       int    // before its last raw block
}

// A Loss is what a Salvage found to be missing.
type Loss struct {
	Recent   bool      // possibly the newest readings of any channel, which were not yet in blocks
	Unnamed  int       // channels that are gone together with their names
	Channels []Name    // those that lost some blocks
	From, To time.Time // around the readings that those lost; zero if open
}

// NewSalvage returns a Salvage for the Export of an organisation with this key.
func NewSalvage(org auth.OrgID, sealer Sealer) *Salvage {
	return &Salvage{org: org, sealer: sealer, channels: map[int64]*salvagedChannel{}, orphans: map[int64]bool{}}
}

// Gap says that records are missing at the present point of the Export.
func (s *Salvage) Gap() {
	s.gaps++
	if !s.inBlocks {
		s.loss.Recent = true
	}
}

// Filter returns the records to import. It drops the blocks of unknown channels, whose
// numbers will be given out again, and corrects the sizes of the others.
func (s *Salvage) Filter(records Records) Records {
	return func(add func(key, value []byte) error) error {
		err := records(func(k, value []byte) error {
			switch {
			case bytes.HasPrefix(k, key(s.org, keyChannel)):
				return s.addChannel(k, value)
			case bytes.HasPrefix(k, key(s.org, keyBlock)) && !s.addBlock(k, value):
				return nil
			}
			return add(k, value)
		})
		if err != nil {
			return err
		}
		return s.finish(add)
	}
}

func (s *Salvage) addChannel(k, value []byte) error {
	var d decoder
	d.b, d.err = s.sealer.Open(nil, value, k)
	c := &salvagedChannel{key: bytes.Clone(k), value: bytes.Clone(value)}
	c.Name = Name{d.text(), d.text()}
	if len(d.b) > 0 { // up to stored format 4 there is no state
		c.state = d.state()
	}
	s.channels[lastNumber(k)] = c
	return d.err
}

// addBlock counts a block, and reports whether its channel is known.
func (s *Salvage) addBlock(k, value []byte) bool {
	s.inBlocks = true
	prefix, start := splitBlockKey(s.org, k)
	id := lastNumber(prefix[:len(prefix)-1])
	c := s.channels[id]
	if c == nil {
		s.orphans[id] = true
		return false
	}
	c.found += int64(len(k) + len(value))
	if tier(prefix[len(prefix)-1]) != raw {
		return true
	}
	if s.gaps == 0 {
		c.from = start.milli
	} else if c.gaps < s.gaps {
		c.to, c.gaps = start.milli, s.gaps
	}
	return true
}

// finish adds the records of the channels.
func (s *Salvage) finish(add func(key, value []byte) error) error {
	from, to := int64(endOfTime), int64(0)
	for _, id := range slices.Sorted(maps.Keys(s.channels)) {
		c := s.channels[id]
		if c.found < c.bytes {
			s.loss.Channels = append(s.loss.Channels, c.Name)
			if c.gaps < s.gaps {
				c.to = 0
			}
			from, to = min(from, c.from), max(to, cmp.Or(c.to, endOfTime))
			c.bytes = c.found
			c.value = s.sealer.Seal(nil, c.record(c.state), c.key)
		}
		if err := add(c.key, c.value); err != nil {
			return err
		}
	}
	s.loss.Unnamed = len(s.orphans)
	if 0 < from && from < endOfTime {
		s.loss.From = time.UnixMilli(from).UTC()
	}
	if 0 < to && to < endOfTime {
		s.loss.To = time.UnixMilli(to).UTC()
	}
	return nil
}

// Loss returns what is missing, once the result of Filter has been read.
func (s *Salvage) Loss() Loss { return s.loss }
