package localmqtt

import (
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// timeFields are the fields that may hold a message's time, in any letter case, as in the history.
var timeFields = []string{"ts", "time", "timestamp"}

// A timeReader finds the times in the messages of one source.
type timeReader struct {
	field  string                   // the source's time_field
	zone   *time.Location           // nil if it is not known
	clocks map[string]reading.Clock // of the topics whose times are wrong
}

// read returns the time of a message, or else the zero time, with a warning if the message
// should have had one.
func (r *timeReader) read(topic string, p payload, arrived time.Time) (t time.Time, warning string) {
	if r.field == plan.NoTimeField {
		return time.Time{}, ""
	}
	v, t := r.find(p, arrived)
	if t.IsZero() && r.field != "" {
		return t, "time_field holds no time, so the time of arrival counts; it needs a number since 1970, or ISO 8601 with an offset or with time_zone"
	}
	if t.IsZero() {
		return t, r.unreadWarning(p)
	}
	clock := r.clocks[topic]
	plausible := clock.Plausible(v, t, arrived)
	if clock == (reading.Clock{}) {
		delete(r.clocks, topic)
	} else if _, known := r.clocks[topic]; known || len(r.clocks) < plan.MaxPoints {
		r.clocks[topic] = clock
	}
	if !plausible {
		return time.Time{}, "the time in a message is an uptime, more than 10 minutes ahead or before September 2001, so the time of arrival counts; " +
			"set the device's clock, or time_field: none"
	}
	return t, ""
}

// find returns the value that holds a message's time, and that time.
func (r *timeReader) find(p payload, arrived time.Time) (any, time.Time) {
	if r.field != "" {
		v := p.values[r.field]
		return v, r.parse(v, arrived)
	}
	for _, name := range timeFields {
		var candidates []string
		for path := range p.values {
			if strings.EqualFold(path, name) {
				candidates = append(candidates, path)
			}
		}
		slices.Sort(candidates)
		for _, path := range candidates {
			t := r.parse(p.values[path], arrived)
			_, isNumber := plan.Float(sampleValue(p.values[path], false))
			isDuration := isNumber && t.Year() <= 2000
			if !t.IsZero() && !isDuration {
				return p.values[path], t
			}
		}
	}
	return nil, time.Time{}
}

// localLayouts are the times without an offset whose order of day and month is beyond doubt.
var localLayouts = []string{time.DateTime, "2006-01-02 15:04", "2006/1/2 15:04:05", "2006/1/2 15:04", "2.1.2006 15:04:05", "2.1.2006 15:04"}

// parseLocal reads a time without an offset.
func parseLocal(text string, zone *time.Location) (time.Time, bool) {
	text = strings.Replace(strings.TrimSpace(text), "T", " ", 1)
	text = strings.Replace(text, ", ", " ", 1)
	for _, layout := range localLayouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// parse returns the time that v holds, or the zero time if v is not a time.
func (r *timeReader) parse(v any, arrived time.Time) time.Time {
	if t, ok := reading.ParseTime(v); ok {
		return t
	}
	text, ok := v.(string)
	if !ok || r.zone == nil {
		return time.Time{}
	}
	t, ok := parseLocal(text, r.zone)
	if !ok {
		return time.Time{}
	}
	// When summer time ends, the clocks show one hour twice. The time of arrival decides which of the two is meant.
	for _, other := range []time.Time{t.Add(-time.Hour), t.Add(time.Hour)} {
		sameReading := other.Format(time.DateTime) == t.Format(time.DateTime)
		if sameReading && arrived.Sub(other).Abs() < arrived.Sub(t).Abs() {
			return other
		}
	}
	return t
}
