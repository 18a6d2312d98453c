package dashboard

import (
	"cmp"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	oneDay    = 24 * time.Hour
	maxPeriod = 20 * 366 * oneDay
)

// A Period is the time that the panels of a dashboard show. Its days are those of the location of From.
type Period struct {
	From, To time.Time
	Sliding  bool // it has a fixed length, and ends now
}

func (p Period) check() error {
	if !p.From.Before(p.To) || p.To.Sub(p.From) > maxPeriod {
		return errs.E(errs.Invalid, "the time range must start before it ends, and be at most 20 years long")
	}
	if p.From.Unix() < 0 {
		return errs.E(errs.Invalid, "the time range must start in 1970 or later")
	}
	return nil
}

// zone returns the period's time zone. The server's own is never meant.
func (p Period) zone() *time.Location {
	if p.From.Location() == time.Local {
		return time.UTC
	}
	return p.From.Location()
}

// Shifted returns the period moved forward by n times its length, and the name of the range that now equals it, if any.
// Whole days and months stay whole. ok is false if that period has not begun, or cannot be shown.
func (p Period) Shifted(n int, now time.Time) (shifted Period, name string, ok bool) {
	from, to := p.wholeSteps()
	shift := shiftOf(from, to)
	shifted = Period{From: shift(from, n), To: shift(to, n)}
	for _, r := range Ranges {
		start, end := r.At(now.In(p.zone())).wholeSteps()
		if start.Equal(shifted.From) && end.Equal(shifted.To) {
			name = r.Name
		}
	}
	return shifted, name, shifted.check() == nil && shifted.From.Before(now)
}

// wholeSteps returns the ends of the period. A sliding one ends with the present minute, hour, day or month, so that
// the periods before it are whole ones.
func (p Period) wholeSteps() (from, to time.Time) {
	from, to = p.From.In(p.zone()), p.To.In(p.zone())
	length := to.Sub(from)
	switch {
	case !p.Sliding:
		return from, to
	case length >= 365*oneDay:
		return startOf(Month, to, -11), startOf(Month, to, 1)
	case length > oneDay:
		return startOf(Day, to, 1-int(length/oneDay)), startOf(Day, to, 1)
	case length > time.Hour:
		to = to.Truncate(time.Minute).Add(time.Duration(60-to.Minute()) * time.Minute)
	default:
		to = to.Truncate(time.Minute).Add(time.Minute)
	}
	return to.Add(-length), to
}

// A Range is a period that a dashboard offers: a length up to now, or a part of the calendar.
type Range struct {
	Name   string
	Length time.Duration // 0 for a part of the calendar

	unit string
	past bool // the one before the present one
}

// DefaultRange is shown where a Definition names none.
const DefaultRange = "24h"

// Ranges lists the offered ranges. Those with a length come first, the shortest at the front.
var Ranges = []Range{
	{Name: "15m", Length: 15 * time.Minute},
	{Name: "1h", Length: time.Hour},
	{Name: "6h", Length: 6 * time.Hour},
	{Name: "24h", Length: oneDay},
	{Name: "7d", Length: 7 * oneDay},
	{Name: "30d", Length: 30 * oneDay},
	{Name: "1y", Length: 365 * oneDay},
	{Name: "today", unit: Day},
	{Name: "yesterday", unit: Day, past: true},
	{Name: "this-week", unit: Week},
	{Name: "last-week", unit: Week, past: true},
	{Name: "this-month", unit: Month},
	{Name: "last-month", unit: Month, past: true},
	{Name: "this-year", unit: year},
	{Name: "last-year", unit: year, past: true},
}

// RangeNamed returns the range with a name or, for "", the default.
func RangeNamed(name string) (Range, error) {
	var names []string
	for _, r := range Ranges {
		if r.Name == cmp.Or(name, DefaultRange) {
			return r, nil
		}
		names = append(names, r.Name)
	}
	return Range{}, errs.E(errs.Invalid, "range must be one of %s", strings.Join(names, ", "))
}

// Words returns the range's name as a page shows it.
func (r Range) Words() string {
	return strings.ToUpper(r.Name[:1]) + strings.ReplaceAll(r.Name[1:], "-", " ")
}

// At returns the range's period at a time, in that time's zone. Today ends at the coming midnight.
func (r Range) At(now time.Time) Period {
	if r.Length > 0 {
		return Period{From: now.Add(-r.Length), To: now, Sliding: true}
	}
	if r.past {
		return Period{From: startOf(r.unit, now, -1), To: startOf(r.unit, now, 0)}
	}
	return Period{From: startOf(r.unit, now, 0), To: startOf(r.unit, now, 1)}
}

// startOf returns the start of the day, week, month or year that comes n after the one with t. Weeks start on Monday.
func startOf(unit string, t time.Time, n int) time.Time {
	y, m, d := t.Date()
	switch unit {
	case Day:
		d += n
	case Week:
		d += 7*n - (int(t.Weekday())+6)%7
	case Month:
		m, d = m+time.Month(n), 1
	default:
		y, m, d = y+n, time.January, 1
	}
	// Where the clocks change at midnight, that time exists twice or not at all.
	noon := time.Date(y, m, d, 12, 0, 0, 0, t.Location())
	start := time.Date(y, m, d, 0, 0, 0, 0, t.Location()).Add(-2 * time.Hour)
	for start.Day() != noon.Day() && start.Before(noon) {
		start = start.Add(15 * time.Minute)
	}
	return start
}

// Location returns the dashboard's time zone or, if it has none, the viewer's. That may be "" for UTC.
func (d Definition) Location(viewers string) (*time.Location, error) {
	return tsdb.LoadZone(cmp.Or(d.Zone, viewers))
}
