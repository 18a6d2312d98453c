package lastevent

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
)

// An arrived is an event that has not been written yet.
type arrived struct {
	name, format string
	payload      []byte
	at           time.Time
}

// A waiting has the latest events of some devices.
type waiting struct {
	events map[records.DeviceName][]arrived // up to MaxEvents names of each, the latest first
	size   int                              // in bytes, about
}

// sizeOf returns the memory that a device's events use. Most of the data that a device can send is names without a payload.
func sizeOf(d records.DeviceName, events []arrived) (size int) {
	for _, e := range events {
		size += overhead + len(d.Type) + len(d.ID) + len(e.name) + len(e.format) + len(e.payload)
	}
	return size
}

// set replaces the events of a device, and reports whether there was room for them.
func (w *waiting) set(d records.DeviceName, events []arrived) bool {
	size := w.size - sizeOf(d, w.events[d]) + sizeOf(d, events)
	if size > maxWaiting {
		return false
	}
	if w.events == nil {
		w.events = map[records.DeviceName][]arrived{}
	}
	w.events[d], w.size = events, size
	return true
}

// merge returns the latest MaxEvents of a device's events, the latest first. An event in newer replaces the one of the same name in older.
func merge(newer, older []arrived) []arrived {
	all := append(make([]arrived, 0, len(newer)+len(older)), newer...)
	for _, e := range older {
		if !slices.ContainsFunc(newer, func(other arrived) bool { return other.name == e.name }) {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b arrived) int {
		return cmp.Or(cmp.Compare(b.at.UnixMicro(), a.at.UnixMicro()), cmp.Compare(a.name, b.name))
	})
	clear(all[min(len(all), MaxEvents):])
	return all[:min(len(all), MaxEvents)]
}

// keep stores a copy of an event. It replaces the waiting event of the same name.
func (f *feed) keep(d records.DeviceName, e arrived) {
	e.payload = append([]byte{}, e.payload...)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.waiting.set(d, merge([]arrived{e}, f.waiting.events[d])) {
		f.skipped++
	}
}

// take returns the events that wait to be written. The caller holds f.writing until it has called finish.
func (f *feed) take() (all map[records.DeviceName][]arrived, skipped int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.taken, skipped = f.waiting.events, f.skipped
	f.waiting, f.skipped = waiting{}, 0
	return f.taken, skipped
}

// finish ends a take, and gives back the events of the devices that could not be written.
func (f *feed) finish(unwritten []records.DeviceName) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range unwritten {
		if !f.waiting.set(d, merge(f.waiting.events[d], f.taken[d])) {
			f.skipped += len(f.taken[d])
		}
	}
	f.taken = nil
}

// discard drops the waiting events.
func (f *feed) discard() {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.take()
	f.finish(nil)
}

// arrivedSince returns the events that arrived at or after a time, in Unix milliseconds.
func arrivedSince(events []arrived, since int64) []arrived {
	return slices.DeleteFunc(slices.Clone(events), func(e arrived) bool { return e.at.UnixMilli() < since })
}
