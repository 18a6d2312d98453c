package tsdb

import (
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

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

func (e *entry) flags() (flags int64) {
	if e.store {
		flags |= entryStore
	}
	if e.arrival {
		flags |= entryArrival
	}
	if e.arrived != 0 {
		flags |= entryArrived
	}
	return flags
}

func (w *journalWriter) add(e *entry) {
	header := (e.channel-w.last.channel)<<entryFlagBits | e.flags()
	w.record = binary.AppendVarint(w.record, header)
	w.record = appendReading(w.record, w.last.time, &e.point)
	if e.arrived != 0 {
		w.record = binary.AppendVarint(w.record, e.arrived-w.last.arrived)
	}
	w.last.channel, w.last.time, w.last.arrived = e.channel, e.point.Time, e.arrived
}

// next replaces e by the entry that follows it.
func (d *decoder) next(e *entry) {
	header := d.signed()
	e.channel += header >> entryFlagBits
	e.store, e.arrival = header&entryStore != 0, header&entryArrival != 0
	since := e.point.Time
	e.point = Point{}
	d.fill(&e.point, since)
	if header&entryArrived != 0 {
		e.arrived += d.signed()
	} else {
		e.arrived = 0
	}
}

// nextOfKind is next for either kind of journal.
func (d *decoder) nextOfKind(kind byte, e *entry) {
	if kind == keyJournal4 {
		d.nextOfFormat4(e)
	} else {
		d.next(e)
	}
}

// replay sorts the journal's entries into the backlogs of their pages, and returns the number of its
// last record. It reads neither pages nor runs, so its time does not grow with the channels.
func (o *org) replay(it *pebble.Iterator) (end int64, err error) {
	// There are two passes, as in a radix sort. Each writes to few enough places to fit the processor's cache.
	var parts [251]backlog
	for _, kind := range [...]byte{keyJournal4, keyJournal} {
		err := o.each(it, key(o.id, kind, 1), key(o.id, kind+1), func(k []byte, d *decoder) error {
			number := lastNumber(k)
			end = max(end, number)
			o.account(int64(len(d.b)))
			var e entry
			for len(d.b) > 0 {
				d.nextOfKind(kind, &e)
				parts[uint64(e.channel/pageSize)%uint64(len(parts))].append(number, &e)
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	for i := range parts {
		o.distribute(parts[i].record)
		parts[i].record = nil
	}
	return end, nil
}

// distribute splits a backlog that has all entries of some pages.
func (o *org) distribute(record []byte) {
	backlogs := map[int64]*backlog{}
	var e entry
	var number int64
	d := decoder{b: record}
	for len(d.b) > 0 {
		number += d.signed()
		d.next(&e)
		b := backlogs[pageOf(e.channel)]
		if b == nil {
			b = &backlog{}
			backlogs[pageOf(e.channel)] = b
			o.heads[pageOf(e.channel)] = &head{backlog: b}
		}
		b.append(number, &e)
	}
}

// storedEntries calls fn with each reading that a record of either kind of journal stores.
func (d *decoder) storedEntries(kind byte, fn func(entry)) {
	var e entry
	for len(d.b) > 0 && d.err == nil {
		d.nextOfKind(kind, &e)
		if e.store && d.err == nil {
			fn(e)
		}
	}
}

// appendStored appends the readings that entries store.
func appendStored(points []Point, entries []entry) []Point {
	points = slices.Grow(points, len(entries))
	for i := range entries {
		if entries[i].store {
			points = append(points, entries[i].point)
		}
	}
	return points
}
