package reading

import (
	"hash/maphash"
	"slices"
)

// A field such as id may name one of several sensors, as in rtl_433, or number the messages. Only a sensor's id comes back after another.

// maxIDLogs bounds the sources whose changing ids are followed at one time.
const maxIDLogs = 100_000

var originSeed = maphash.MakeSeed()

func hashOf[T comparable](v T) uint64 { return maphash.Comparable(originSeed, v) }

func isIDField(name string) bool {
	switch name {
	case "id", "ID", "sensor", "sensor_id", "sensorId", "device_id", "deviceId", "mac", "MAC":
		return true
	}
	return false
}

// idsIn returns the values that may name an event's sensor. A list of events has no single one.
func idsIn(values []Value) (ids []Value) {
	for i := range values {
		v := &values[i]
		if !isIDField(v.Channel) || v.Boolean || v.Channel == "sensor" && v.Text == "" { // a number there is mostly the measurement
			continue
		}
		earlier := slices.IndexFunc(ids, func(id Value) bool { return id.Channel == v.Channel })
		if earlier < 0 {
			ids = append(ids, *v)
		} else if ids[earlier].String() != v.String() {
			return nil
		}
	}
	return ids
}

// idLogs follows the ids of sources. Its keys are hashes of a source, an origin and a field.
type idLogs struct {
	last     map[uint64]uint32 // the hash of the last id; 0 once the field has turned out to number messages
	changing map[uint64]*idLog
}

// An idLog has the different ids so far.
type idLog struct {
	seen     []seenID
	highest  float64 // the last new id
	counting bool    // each new id was the one before plus 1
}

type seenID struct {
	id      uint32
	content uint32 // a hash of its message, unless it is the first
	resent  bool
}

// sensorID returns the id that tells an event's sensor from others, if one does. field is the one that has done so before, or "".
func (l *idLogs) sensorID(source uint64, label, field string, ids, values []Value) (_ Value, found bool) {
	type subject struct {
		source       uint64
		label, field string
	}
	for _, id := range ids {
		if id.Channel == field || field == "" && l.hasComeBack(hashOf(subject{source, label, id.Channel}), id, values) {
			return id, true
		}
	}
	return Value{}, false
}

// hasComeBack notes an id, and reports whether it was there before another.
func (l *idLogs) hasComeBack(key uint64, id Value, values []Value) bool {
	if l.last == nil {
		l.last, l.changing = map[uint64]uint32{}, map[uint64]*idLog{}
	}
	now := idHash(id.Number, id.Residue, id.Text)
	last, known := l.last[key]
	if known && (last == now || last == 0) || !known && len(l.last) >= maxSources {
		return false
	}
	l.last[key] = now
	log := l.changing[key]
	if !known || log == nil && len(l.changing) >= maxIDLogs {
		return false
	}
	if log == nil {
		log = &idLog{seen: []seenID{{id: last}}, highest: id.Number - 1, counting: last == idHash(id.Number-1, 0, "")}
		l.changing[key] = log
	}
	var content uint32
	for _, v := range values {
		content += uint32(hashOf(v))
	}
	i := slices.IndexFunc(log.seen, func(s seenID) bool { return s.id == now })
	switch {
	case i >= 0 && log.counting && !log.seen[i].resent && (i == 0 || log.seen[i].content == content):
		log.seen[i].resent = true // numbered messages are sent again after a lost connection
	case i >= 0:
		delete(l.changing, key)
		return true
	case len(log.seen) == maxOrigins:
		delete(l.changing, key)
		l.last[key] = 0
	default:
		log.seen = append(log.seen, seenID{id: now, content: content})
		log.highest, log.counting = id.Number, log.counting && id.Number == log.highest+1
	}
	return false
}

// idHash is never 0.
func idHash(number float64, residue int16, text string) uint32 {
	return uint32(hashOf(Value{Number: number, Residue: residue, Text: text})>>32) | 1
}
