package payload

import (
	"bytes"
	"slices"
	"strings"
	"time"
)

// The bounds of earlyValues. Most topics that no device has announced will never be announced.
const (
	maxEarlyPayload   = 1 << 10
	maxEarlyPerTopic  = 100
	earlyValueCost    = 100     // bytes of one value, without its topic and payload
	earlyBytesPerHalf = 1 << 20 // see earlyValues
)

// earlyValues are the latest messages on topics that no device has announced yet. When the newer half is full,
// the older half is forgotten. The zero value is empty.
type earlyValues struct {
	newer, older map[ownTopic][]earlyValue
	newerBytes   int
}

type earlyValue struct {
	payload []byte
	at      time.Time
	taken   time.Time // the arrival of the announcement that has read it; zero: none has
}

// keep remembers a message. One that is seen again after a failed batch is kept once.
func (e *earlyValues) keep(key ownTopic, payload []byte, at time.Time) {
	if len(payload) > maxEarlyPayload || len(key.name) > 2*maxNameSize {
		return
	}
	values := e.of(key)
	if slices.ContainsFunc(values, func(v earlyValue) bool { return v.at.Equal(at) && bytes.Equal(v.payload, payload) }) {
		return
	}
	if e.newer == nil || e.newerBytes >= earlyBytesPerHalf {
		e.older, e.newer, e.newerBytes = e.newer, map[ownTopic][]earlyValue{}, 0
	}
	if _, counted := e.newer[key]; counted {
		e.newerBytes -= earlySize(key, values)
	}
	if len(values) == maxEarlyPerTopic {
		values = slices.Delete(values, 0, 1)
	}
	values = append(values, earlyValue{payload: bytes.Clone(payload), at: at})
	delete(e.older, key)
	e.newer[ownTopic{key.from, strings.Clone(key.name)}] = values
	e.newerBytes += earlySize(key, values)
}

func earlySize(key ownTopic, values []earlyValue) int {
	size := len(key.name)
	for _, v := range values {
		size += earlyValueCost + len(v.payload)
	}
	return size
}

func (e *earlyValues) of(key ownTopic) []earlyValue {
	if values, ok := e.newer[key]; ok {
		return values
	}
	return e.older[key]
}

// take returns the values of a topic for the announcement that arrived at a time. The same announcement
// gets them again, because its batch may fail. A later one does not.
func (e *earlyValues) take(key ownTopic, announced time.Time) []earlyValue {
	var found []earlyValue
	values := e.of(key)
	for i := range values {
		if values[i].taken.IsZero() || values[i].taken.Equal(announced) {
			values[i].taken = announced
			found = append(found, values[i])
		}
	}
	return found
}

// drop forgets the value that arrived at a time. After a failed batch it comes again, and is then read at once.
func (e *earlyValues) drop(key ownTopic, at time.Time) {
	values := e.of(key)
	for i := range values {
		if values[i].at.Equal(at) {
			values[i].taken = time.Unix(0, 0) // no announcement has this time
		}
	}
}
