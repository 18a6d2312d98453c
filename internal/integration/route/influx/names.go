package influx

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A naming returns the field for one of a message's readings.
type naming func(m *destination.Message, v reading.Value) string

// reservedNames are the tags, and the fields that InfluxDB drops without an error.
var reservedNames = []string{"device", "device_type", "topic", "time", "_field", "_measurement"}

// typedName is the naming of destination.TypedFields. No two channels or types get the same field:
// a number whose name is taken gets another underscore, as does one whose name looks like the result.
func typedName(_ *destination.Message, v reading.Value) string {
	if v.Text != "" {
		return v.Channel + "_text"
	}
	stem := strings.TrimRight(v.Channel, "_")
	if slices.Contains(reservedNames, stem) || strings.HasSuffix(stem, "_text") || strings.HasSuffix(stem, "_digits") {
		return v.Channel + "_"
	}
	return v.Channel
}

// sharedName is the first choice of destination.SharedFields: the channel, unless the point has a tag of that name.
func sharedName(m *destination.Message, v reading.Value) string {
	name := v.Channel
	if name == "time" || name == "topic" || name == "device" && m.Device != "" || name == "device_type" && m.Type != "" {
		return unusedIn(m, name+"_")
	}
	return name
}

// fallbackName is for a reading whose sharedName has another type in InfluxDB.
func fallbackName(m *destination.Message, v reading.Value) string {
	if v.Text != "" {
		return unusedIn(m, v.Channel+"_text")
	}
	return unusedIn(m, v.Channel+"_number")
}

// unusedIn adds underscores to a name until no channel of m has it.
func unusedIn(m *destination.Message, name string) string {
	for slices.ContainsFunc(m.Readings, func(v reading.Value) bool { return v.Channel == name }) {
		name += "_"
	}
	return name
}

// fieldName is the writer's naming.
func (w *writer) fieldName(m *destination.Message, v reading.Value) string {
	switch {
	case w.config.Options.Fields != destination.SharedFields:
		return typedName(m, v)
	case w.conflicts[typeOf(v)]:
		return fallbackName(m, v)
	}
	return sharedName(m, v)
}
