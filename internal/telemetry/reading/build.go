package reading

import "time"

// DecodeJSON reads a payload as ParseEvent reads JSON. A number is a float64 or a json.Number.
func DecodeJSON(payload []byte) (v any, ok bool) {
	text := textOf(payload)
	if len(text) == 0 {
		return nil, false
	}
	return decodeJSON(text)
}

// Verbatim returns a value for Add that stays a text, also if it is empty or looks like a number.
func Verbatim(text string) any {
	if text == "" {
		return verbatim(EmptyText)
	}
	return verbatim(text)
}

// Add adds the values in v, which is decoded JSON, with the checks of ParseEvent. They get
// the unit, unless that is empty. A zero time means that they have none of their own.
func (e *Event) Add(channel string, v any, unit string, at time.Time) {
	first := len(e.Values)
	e.add(channel, v, at)
	e.setUnit(e.Values[first:], unit)
}

// SetUnit gives a unit to one of the event's channels.
func (e *Event) SetUnit(channel, unit string) { e.setUnit([]Value{{Channel: channel}}, unit) }

// CheckTime returns t, which is from the named field, if it can be the time of a reading.
// Otherwise it reports that, and returns the zero time.
func (e *Event) CheckTime(field string, t time.Time) time.Time {
	return e.plausible(field, t, countOf(nil))
}

// Report notes a Problem. The first text of a kind is kept.
func (e *Event) Report(kind string, lost int, text string) { e.problem(kind, lost, "%s", text) }

// ReportGuess notes a Problem that the owner of the device's type can settle.
func (e *Event) ReportGuess(kind, text string) {
	e.Report(kind, 0, text)
	e.Problems[kind] = Problem{Text: e.Problems[kind].Text, Guess: true}
}

// A Switch is the word ON or OFF, in any letter case. Add records it as 1 or 0, unless its channel has texts.
type Switch string
