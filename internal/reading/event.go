// Package reading turns what devices and people send into readings: JSON events,
// and CSV files as spreadsheets save them. It stores nothing.
package reading

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/clip"
)

// Limits of a reading.
const (
	MaxName   = 200 // bytes of a channel's name
	MaxText   = 100 // bytes of a text
	MaxNumber = 1e100
	// MaxAhead and MaxBehind bound how far an event's time may be from its arrival.
	MaxAhead  = 10 * time.Minute
	MaxBehind = 365 * 24 * time.Hour

	maxValues = 20_000 // of one event
)

// A Value is one reading of a channel: a text if Text is not empty, else a number.
type Value struct {
	Channel string
	Time    int64 // Unix milliseconds; 0 if the event has no usable time
	Nanos   int32 // within that millisecond
	Number  float64
	Residue int16 // a 64-bit integer is exactly Number+Residue
	Text    string
}

// An Event is the readings in one message.
type Event struct {
	Values []Value
	// Problems says, by kind, what was wrong and what to do. It quotes no values.
	Problems map[string]string

	name    string
	arrived time.Time
}

var (
	// bareWord finds the non-numbers that C and Python print, and skips strings.
	bareWord     = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?i:-?(?:nan|infinity|inf))`)
	decimalComma = regexp.MustCompile(`^-?\d+,\d+$`)
	plainNumber  = regexp.MustCompile(`^(?:-?(?:0|[1-9]\d{0,14})(?:\.\d+)?|(?i:-?(?:nan|infinity|inf)))$`)
)

// ParseEvent reads a JSON payload. name is the event's, and names a bare value.
func ParseEvent(name string, payload []byte, arrived time.Time) Event {
	e := Event{name: name, arrived: arrived}
	payload = bytes.TrimRight(bytes.TrimPrefix(payload, []byte("\uFEFF")), "\x00")
	var v any
	err := json.Unmarshal(payload, &v)
	if err != nil {
		d := json.NewDecoder(bytes.NewReader(bareWord.ReplaceAllFunc(payload, func(word []byte) []byte {
			if word[0] == '"' {
				return word
			}
			return []byte(`"NaN"`)
		})))
		d.UseNumber() // so that 1e999 spoils only itself
		if v = nil; d.Decode(&v) != nil || d.More() {
			e.problem("json", "An event is not valid JSON, and was not recorded. Check the device's payload.")
			return e
		}
	}
	batch, _ := v.([]any)
	if len(batch) == 0 || slices.ContainsFunc(batch, func(x any) bool { field, _ := timeIn(x); return field == "" }) {
		batch = []any{v} // not a list of events with their own times
	}
	for _, x := range batch {
		e.addEvent(x)
	}
	return e
}

func (e *Event) problem(kind, format string, a ...any) {
	if e.Problems == nil {
		e.Problems = map[string]string{}
	}
	if e.Problems[kind] == "" {
		e.Problems[kind] = fmt.Sprintf(format, a...)
	}
}

func (e *Event) addEvent(v any) {
	fields, ok := v.(map[string]any)
	if !ok {
		e.add(e.name, v, 0)
		return
	}
	at, prefix := e.takeTime(fields), ""
	if inner, ok := fields["d"].(map[string]any); ok && len(fields) == 1 { // Watson's envelope
		if fields = inner; at == 0 {
			at = e.takeTime(fields)
		}
	}
	if source, _ := fields["source"].(string); source == e.name { // the edge agent, whose sources share field names
		delete(fields, "source")
		prefix = e.name
	}
	e.add(prefix, fields, at)
}

// takeTime removes the event's own time from fields, and returns it if it is plausible.
func (e *Event) takeTime(fields map[string]any) int64 {
	field, t := timeIn(fields)
	if field == "" {
		return 0
	}
	delete(fields, field)
	if t.After(e.arrived.Add(MaxAhead)) || t.Before(e.arrived.Add(-MaxBehind)) {
		e.problem("clock", "The field %q says %s, more than 10 minutes ahead or a year behind. Readings are recorded at their time of arrival. Set the device's clock.",
			field, t.UTC().Format(time.RFC3339))
		return 0
	}
	return t.UnixMilli()
}

// timeIn returns the field of an object that holds its time, or "".
func timeIn(v any) (string, time.Time) {
	fields, _ := v.(map[string]any)
	for _, name := range [...]string{"ts", "time", "timestamp"} {
		switch x := fields[name].(type) {
		case float64:
			return name, fromEpoch(x)
		case string, json.Number:
			s := fmt.Sprint(x)
			if t, err := time.Parse(time.RFC3339, strings.Replace(s, " ", "T", 1)); err == nil {
				return name, t
			}
			if n, err := strconv.ParseFloat(s, 64); err == nil && !math.IsNaN(n) {
				return name, fromEpoch(n)
			}
		}
	}
	return "", time.Time{}
}

// fromEpoch reads seconds, milliseconds, microseconds or nanoseconds since 1970.
func fromEpoch(n float64) time.Time {
	n = min(max(n, 0), 1e19)
	if n < 1e11 {
		n *= 1000
	}
	for n >= 1e14 {
		n /= 1000
	}
	return time.UnixMilli(int64(math.Round(n)))
}

func (e *Event) add(name string, v any, at int64) {
	if len(name) > MaxName || len(e.Values) >= maxValues {
		e.problem("size", "Part of an event was not recorded: names may have %d bytes, and an event %d values.", MaxName, maxValues)
		return
	}
	x := Value{Channel: name, Time: at}
	switch v := v.(type) {
	case map[string]any:
		if name != "" {
			name += "."
		}
		for _, field := range slices.Sorted(maps.Keys(v)) {
			e.add(name+field, v[field], at)
		}
		return
	case []any:
		for i, item := range v {
			e.add(name+"["+strconv.Itoa(i)+"]", item, at)
		}
		return
	case nil:
		return
	case bool:
		if v {
			x.Number = 1
		}
	case float64:
		x.Number = v
	case json.Number:
		x.Number, _ = v.Float64()
	case string:
		if x.Text = v; v == "" || len(v) > MaxText {
			return // not a reading, and no mistake either
		}
		if plainNumber.MatchString(v) {
			var err error
			if x.Number, err = strconv.ParseFloat(v, 64); err != nil { // "-nan"
				x.Number = math.NaN()
			}
			x.Text = ""
		} else if decimalComma.MatchString(v) {
			e.problem("comma", "The channel %s has a comma in its number. It is recorded as text, which plots and alarms ignore. Send a JSON number, as in 21.5.", QuoteChannel(name))
		}
	}
	if err := x.Check(); err != nil {
		e.problem("value", "A reading was not recorded: %v. The event's other readings were. Check the sensor.", err)
		return
	}
	e.Values = append(e.Values, x)
}

// QuoteChannel returns the name of a channel as it appears in a message.
func QuoteChannel(name string) string { return clip.Quote(clip.Chars(name, 60)) }

// Check reports why v cannot be stored.
func (v Value) Check() error {
	switch {
	case v.Channel == "" || len(v.Channel) > MaxName || !utf8.ValidString(v.Channel) || strings.ContainsFunc(v.Channel, unicode.IsControl):
		return fmt.Errorf("the channel name %s must have 1 to %d bytes and no control characters", QuoteChannel(v.Channel), MaxName)
	case len(v.Text) > MaxText:
		return fmt.Errorf("a text of %s has more than %d bytes", QuoteChannel(v.Channel), MaxText)
	case math.IsNaN(v.Number) || math.Abs(v.Number) > MaxNumber:
		return fmt.Errorf("%s is NaN, infinite or beyond ±1e100", QuoteChannel(v.Channel))
	}
	return nil
}
