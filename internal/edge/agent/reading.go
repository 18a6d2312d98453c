package agent

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plant"
	history "github.com/keepmq/keepmq/internal/telemetry/reading"
)

// sourceDropped is the source of the events that report lost readings.
const sourceDropped = "dropped"

// formatTime returns RFC 3339 with milliseconds, or with more digits if t has them.
func formatTime(t time.Time) string {
	if t.Nanosecond()%int(time.Millisecond) != 0 {
		return t.UTC().Format("2006-01-02T15:04:05.000000000Z")
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}

// encodeReading returns the payload of one reading. The fields come from a
// sensor; one that JSON cannot hold, like infinity, is an error.
func encodeReading(now time.Time, source string, fields map[string]any) ([]byte, error) {
	m := maps.Clone(fields)
	if m == nil {
		m = map[string]any{}
	}
	m["time"], m["source"] = formatTime(now.Truncate(time.Millisecond)), source
	return json.Marshal(m)
}

// encodeEvent returns the payload of values from a plant. Its time is that of the latest.
// What plain JSON cannot say about the values goes into the field that the history knows.
func encodeEvent(source string, fields map[string]plant.Field) ([]byte, error) {
	var latest time.Time
	for _, f := range fields {
		if f.Time.After(latest) {
			latest = f.Time
		}
	}
	m := make(map[string]any, len(fields)+3)
	meta := history.Meta{Units: map[string]string{}, Earlier: map[string]time.Duration{}}
	for name, f := range fields {
		m[name] = f.Value
		if f.Spelling != "" {
			m[name] = f.Spelling // the history reads it as a number, and keeps its spelling
		}
		if text, ok := f.Value.(string); ok && !history.StaysText(text) {
			meta.Texts = append(meta.Texts, name)
		}
		if f.Unit != "" {
			meta.Units[name] = f.Unit
		}
		if f.Time.Before(latest) {
			meta.Earlier[name] = latest.Sub(f.Time)
		}
	}
	if len(meta.Texts)+len(meta.Units)+len(meta.Earlier) > 0 {
		slices.Sort(meta.Texts)
		m[history.MetaField] = meta
	}
	m["time"], m["source"] = formatTime(latest), source
	return json.Marshal(m)
}

// lossReadings returns an event for each reason for which readings are lost.
func lossReadings(now time.Time, losses map[string]uint64) []reading {
	var out []reading
	for _, reason := range slices.Sorted(maps.Keys(losses)) {
		b, err := encodeReading(now, sourceDropped, map[string]any{"count": losses[reason], "reason": reason})
		if err == nil { // always: text and a number
			out = append(out, reading{source: sourceDropped, payload: b})
		}
	}
	return out
}

// ownClockMark ends a spooled payload whose time is by a machine's own clock, and so is never corrected.
// To an older agent it is only white space.
const ownClockMark = "\n"

// cutOwnClock returns a spooled payload without ownClockMark, and whether it had one.
func cutOwnClock(payload []byte) ([]byte, bool) {
	return bytes.CutSuffix(payload, []byte(ownClockMark))
}

// shiftTime returns a payload whose time by the agent's clock is moved. The times of single fields are relative to that.
func shiftTime(payload []byte, by time.Duration) []byte {
	_, ownClock := cutOwnClock(payload)
	if by == 0 || ownClock {
		return payload
	}
	var fields map[string]json.RawMessage
	var t time.Time
	if json.Unmarshal(payload, &fields) != nil || json.Unmarshal(fields["time"], &t) != nil {
		return payload // it has no time
	}
	fields["time"] = json.RawMessage(`"` + formatTime(t.Add(by)) + `"`)
	shifted, err := json.Marshal(fields)
	if err != nil {
		return payload
	}
	return shifted
}
