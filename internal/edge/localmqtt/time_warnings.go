package localmqtt

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/edge/plan"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// This file finds unused timestamps in messages, so that the owner can be warned about them.

// dateLike matches a text with a date in digits, or with a year and a time of day.
var dateLike = regexp.MustCompile(`\d{1,4}[-./]\d{1,2}[-./]\d{2,4}|\d{4}.*\d:\d\d|\d:\d\d.*\d{4}|^\d{8}T\d{4}`)

// unreadWarning returns a warning if a message that has been given no time seems to state one.
func (r *timeReader) unreadWarning(p payload) (warning string) {
	for path, v := range p.values {
		text, isText := v.(string)
		isTimeField := slices.ContainsFunc(timeFields, func(name string) bool { return strings.EqualFold(path, name) })
		if !isText || !isTimeField {
			continue
		}
		if _, isLocal := parseLocal(text, time.UTC); isLocal {
			return "the time in a message has no offset, so the time of arrival counts; set time_zone, or time_field: none"
		}
		if dateLike.MatchString(text) {
			warning = "the time in a message has an unknown format, so the time of arrival counts; " +
				"send ISO 8601 with an offset or with time_zone, or set time_field: none"
		}
	}
	return warning
}

// itemTime matches the path of what may be the time of an item in a list: a field of the item, as
// in 0.ts; the first of a pair, as in 0.0; or an element in a column of times, as in ts.0.
var itemTime = regexp.MustCompile(`(?i)(^|\.)(\d+\.(.*\.)?` + timeName + `|\d+\.0|` + timeName + `\.\d+)$`)

const timeName = `(t|ts|dt|at|[^.]*(_ts|_at|edat|times?|timestamps?|date|epoch))`

// listWarning returns a warning if the values at paths, which lie in a point's field, include a list
// of readings with times of their own.
func (r *timeReader) listWarning(p payload, field string, paths []string, arrived time.Time) string {
	if r.field == plan.NoTimeField || len(paths) < 2 {
		return ""
	}
	for _, path := range paths {
		if path == r.field || !itemTime.MatchString(path) || !isRecent(p.values[path], arrived) {
			continue
		}
		if inField := strings.TrimPrefix(path, field); !strings.ContainsAny(inField, "0123456789") {
			continue // the point names one item
		}
		return "a message has a list of readings with times, which is recorded by position and without those times; " +
			"send each reading as a message, or set time_field: none"
	}
	return ""
}

// isRecent reports whether v is a time, in any zone, within a year of a message's arrival.
func isRecent(v any, arrived time.Time) bool {
	t, ok := reading.ParseTime(v)
	if text, isText := v.(string); isText && !ok {
		t, ok = parseLocal(text, time.UTC)
	}
	return ok && arrived.Sub(t).Abs() <= reading.MaxBehind
}
