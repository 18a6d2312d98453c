package tsdb

import "encoding/binary"

// An entry is one reading in a record of the journal.
type entry struct {
	channel int64
	point   Point
	store   bool  // otherwise it only shows that the source is alive
	arrival bool  // it had no time of its own
	arrived int64 // 0: it was imported
}

// An entry is written as differences from the one before. Its first number has the channel and these flags.
const (
	entryStore = 1 << iota
	entryArrival
	entryArrived
	entryFlagBits = iota
)

// usualEntry is enough bytes for most entries.
const usualEntry = 10

// A journalWriter builds a record.
type journalWriter struct {
	record []byte
	last   struct{ channel, time, arrived int64 }
}

func (w *journalWriter) add(e *entry) {
	header := (e.channel - w.last.channel) << entryFlagBits
	if e.store {
		header |= entryStore
	}
	if e.arrival {
		header |= entryArrival
	}
	if e.arrived != 0 {
		header |= entryArrived
	}
	w.record = binary.AppendVarint(w.record, header)
	w.record = appendReading(w.record, w.last.time, &e.point)
	if e.arrived != 0 {
		w.record = binary.AppendVarint(w.record, e.arrived-w.last.arrived)
	}
	w.last.channel, w.last.time, w.last.arrived = e.channel, e.point.Time, e.arrived
}

// entry reads the entry that follows last.
func (d *decoder) entry(last entry) entry {
	header := d.signed()
	e := entry{channel: last.channel + header>>entryFlagBits, store: header&entryStore != 0, arrival: header&entryArrival != 0}
	e.point = d.reading(last.point.Time)
	if header&entryArrived != 0 {
		e.arrived = last.arrived + d.signed()
	}
	return e
}

// replay applies a record of the journal to the channels whose blocks do not include it.
func (o *org) replay(d *decoder, number int64, channels map[int64]*channel) {
	var e entry
	for len(d.b) > 0 {
		e = d.entry(e)
		c := channels[e.channel] // nil if it was deleted
		if c != nil && number > c.through {
			o.apply(c, &e)
		}
	}
}

// storedEntries calls fn with each reading that a record of either kind of journal stores.
func (d *decoder) storedEntries(kind byte, fn func(entry)) {
	var e entry
	for len(d.b) > 0 && d.err == nil {
		if kind == keyJournal4 {
			e.channel += d.signed()
			e.point, e.store = d.reading(e.point.Time), true
		} else {
			e = d.entry(e)
		}
		if e.store && d.err == nil {
			fn(e)
		}
	}
}
