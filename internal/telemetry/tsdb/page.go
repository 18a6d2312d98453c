package tsdb

import (
	"encoding/binary"
	"sort"
)

// pageSize is how many consecutive channel numbers make a page. New channels of one name get the
// numbers of one page, so their states and their blocks are next to each other on disk. Pages
// from before stored format 15 mix names.
const pageSize = 128

// pageOf returns the number of a channel's page, which is the first channel number in it.
func pageOf(id int64) int64 { return id &^ (pageSize - 1) }

func slotOf(id int64) int { return int(id & (pageSize - 1)) }

// A page is the index's record of some channels. It includes their runs, but not their head.
type page struct {
	number   int64
	covered  int64     // the runs include the journal's records up to this number
	runs     int64     // how many there are
	staged   int64     // bytes of the runs
	oldest   int64     // the earliest time in the runs
	mixed    bool      // as it was decoded, it has several names
	channels []channel // by number
}

// channel returns the channel with a number, or nil.
func (p *page) channel(id int64) *channel {
	if i := slotOf(id); i < len(p.channels) && p.channels[i].id == id {
		return &p.channels[i]
	}
	i := sort.Search(len(p.channels), func(i int) bool { return p.channels[i].id >= id })
	if i == len(p.channels) || p.channels[i].id != id {
		return nil
	}
	return &p.channels[i]
}

// These flags say what a channel in a page has.
const (
	hasOwnName = 1 << iota
	hasLive
	hasLast
	lastIsLive
	liveAtArrival
	hasConverted
)

// A pageBase holds the base values against which the channels of a page are delta-encoded.
type pageBase struct {
	name          string
	through, time int64
}

// appendTo writes a page that has channels. Each has its length, so that a reader can skip it.
func (p *page) appendTo(b []byte) []byte {
	first := &p.channels[0]
	base := pageBase{first.Channel, first.through, first.newest.milli}
	for _, n := range [...]int64{p.covered, p.runs, p.staged, p.oldest, base.through, base.time} {
		b = binary.AppendVarint(b, n)
	}
	b = appendText(b, base.name)
	one := make([]byte, 0, 128)
	for i := range p.channels {
		c := &p.channels[i]
		one = base.appendChannel(one[:0], c)
		b = binary.AppendUvarint(b, uint64(slotOf(c.id)))
		b = appendText(b, one)
	}
	return b
}

func (base *pageBase) appendChannel(b []byte, c *channel) []byte {
	at := len(b)
	b = append(b, 0) // the flags
	b = appendText(b, c.Source)
	for _, n := range [...]int64{c.through - base.through, c.bytes, c.newest.milli - base.time, int64(c.newest.nanos)} {
		b = binary.AppendVarint(b, n)
	}
	if c.Channel != base.name {
		b[at] |= hasOwnName
		b = appendText(b, c.Channel)
	}
	if c.live.arrived != 0 {
		b[at] |= hasLive
		b = appendReading(b, c.newest.milli, &c.live.point)
		b = binary.AppendVarint(b, c.live.arrived-c.newest.milli)
	}
	if c.live.arrival {
		b[at] |= liveAtArrival
	}
	if c.last == c.live.point {
		b[at] |= lastIsLive
	} else if c.last.exists() {
		b[at] |= hasLast
		b = appendReading(b, c.newest.milli, &c.last)
	}
	if c.converted != 0 {
		b[at] |= hasConverted
		b = binary.AppendVarint(b, c.converted)
	}
	return b
}

// readChannel reads a channel. text has the same bytes as d, and the source becomes a part of it.
func (base *pageBase) readChannel(d *decoder, text string, c *channel) {
	flags := d.number()
	size := len(d.take(d.number()))
	end := len(text) - len(d.b)
	c.Name = Name{text[end-size : end], base.name}
	c.through = base.through + d.signed()
	c.bytes = d.signed()
	c.newest.milli = base.time + d.signed()
	c.newest.nanos = int32(d.signed())
	if flags&hasOwnName != 0 {
		c.Channel = d.text()
	}
	if flags&hasLive != 0 {
		d.fill(&c.live.point, c.newest.milli)
		c.live.arrived = c.newest.milli + d.signed()
		c.live.arrival = flags&liveAtArrival != 0
	}
	if flags&lastIsLive != 0 {
		c.last = c.live.point
	} else if flags&hasLast != 0 {
		d.fill(&c.last, c.newest.milli)
	}
	if flags&hasConverted != 0 {
		c.converted = d.signed()
	}
}

// wholePage, in place of a channel's number, asks for all channels of a page.
const wholePage = -1

// decode replaces p by a stored page, with only one of its channels or with all. It reuses p's space.
func (p *page) decode(number int64, record []byte, only int64) error {
	d := decoder{b: record}
	*p = page{number: number, covered: d.signed(), runs: d.signed(), staged: d.signed(), oldest: d.signed(), channels: p.channels[:0]}
	base := pageBase{through: d.signed(), time: d.signed(), name: d.text()}
	var text string // a copy of the record, which saves allocating each source
	for len(d.b) > 0 {
		id := number + int64(d.number()%pageSize)
		one := decoder{b: d.take(d.number())}
		if only != wholePage && only != id {
			continue
		}
		if only == id {
			record, d.b = one.b, nil
		}
		if text == "" {
			text = string(record)
		}
		p.channels = append(p.channels, make([]channel, 1)...) // clears it in place
		c := &p.channels[len(p.channels)-1]
		c.id = id
		end := len(text) - len(d.b)
		base.readChannel(&one, text[end-len(one.b):end], c)
		p.mixed = p.mixed || c.Channel != base.name
		if one.err != nil {
			return one.err
		}
	}
	return d.err
}

// readPage is decode from the store. A page that does not exist has no channels. The caller holds mu.
func (o *org) readPage(p *page, number, only int64) error {
	record, err := o.get(key(o.id, keyPage, number))
	if record == nil {
		*p = page{number: number, channels: p.channels[:0]}
		return err
	}
	return p.decode(number, record, only)
}
