package tsdb

import (
	"encoding/binary"
	"strings"
	"unique"
)

// channelOverhead is roughly what a channel's record takes beside its name.
const channelOverhead = 100

// A channel is what memory holds of one channel. The organisation's mutex guards it.
// The fields that every reading needs are next to each other, to take few cache lines.
type channel struct {
	interned unique.Handle[string] // keeps Channel shared among sources, and so in the processor's cache
	since    int64                 // the time that the first reading in head counts from
	Name
	next    *channel // of the same source, whose reading followed this one's last time; may be nil or removed
	id      int64
	head    []byte  // readings that are only in the journal, in order of arrival
	until   int64   // the time of the last of them
	arrival instant // the last time given to a reading without one
	dirty   bool    // the journal has something that the blocks and the record lack
	busy    bool    // Flush or Expire is rewriting the blocks
	full    bool    // the running Append will move the head into blocks
	removed bool
	state
}

// newChannel returns a channel that shares no memory with name.
func newChannel(id int64, name Name) *channel {
	interned := unique.Make(name.Channel)
	return &channel{id: id, Name: Name{strings.Clone(name.Source), interned.Value()}, interned: interned}
}

// A state is what a channel's record holds beside its name.
type state struct {
	newest  instant // no reading is later
	live    entry   // the last reading from an event, unless its arrived is 0
	through int64   // the blocks include the journal's records up to this number
	bytes   int64   // of the blocks, with their keys
}

// size returns the bytes that the channel counts against the quota.
func (c *channel) size() int64 {
	return c.bytes + int64(len(c.head)+len(c.Source)+len(c.Channel)+channelOverhead)
}

// record returns the stored form of the channel in a state.
func (c *channel) record(s state) []byte {
	b := appendText(appendText(nil, c.Source), c.Channel)
	for _, n := range [...]int64{s.through, s.bytes, s.newest.milli, int64(s.newest.nanos)} {
		b = binary.AppendVarint(b, n)
	}
	w := journalWriter{record: b}
	w.add(&s.live)
	return w.record
}

// channel reads a channel's record. Up to stored format 4, that has no state.
func (d *decoder) channel() channel {
	c := channel{Name: Name{d.text(), d.text()}}
	if len(d.b) > 0 {
		c.state = d.state()
	}
	return c
}

// state reads what follows the name in a channel's record.
func (d *decoder) state() state {
	var s state
	s.through = d.signed()
	s.bytes = d.signed()
	s.newest.milli = d.signed()
	s.newest.nanos = int32(d.signed())
	s.live = d.entry(entry{})
	return s
}

// apply changes a channel as an entry of the journal says.
func (o *org) apply(c *channel, e *entry) {
	c.dirty = true
	if e.arrived != 0 {
		c.live = *e
	}
	if !e.store {
		return
	}
	before := len(c.head)
	c.head = appendReading(c.head, c.until, &e.point)
	c.until = e.point.Time
	o.bytes += int64(len(c.head) - before)
	if at := e.point.instant(); c.newest.before(at) {
		c.newest = at
	}
}
