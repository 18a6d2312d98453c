// Package schedule finds the times of recurring events in a time zone.
//
// A schedule names times on the wall clock. Where the clocks change, it behaves as Vixie cron does: a time that
// is skipped comes at the moment of the change, and one that is repeated comes only the first time.
// A schedule that names every hour simply keeps its rhythm.
package schedule

import (
	"cmp"
	"math/bits"
	"strconv"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/hours"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/zones"
)

// A Spec is a schedule as people write it. It has either Cron, or At with at most one of Days, Monthly and Once.
type Spec struct {
	At      string `json:"at,omitempty" doc:"A time of day, such as 18:00. Without days, monthly and once: every day."`
	Days    string `json:"days,omitempty" doc:"Days of the week, such as mon-fri or sat,sun."`
	Monthly int    `json:"monthly,omitempty" doc:"A day of the month. A shorter month uses its last day."`
	Once    string `json:"once,omitempty" doc:"A date, such as 2030-12-24."`
	Cron    string `json:"cron,omitempty" doc:"In place of at: minute, hour, day of the month, month and day of the week."`
	Zone    string `json:"zone,omitempty" doc:"The time zone, such as Europe/Berlin. A schedule needs one."`
}

// IsSet reports whether s has more than a zone.
func (s Spec) IsSet() bool { return s != Spec{Zone: s.Zone} }

// Words describes a valid Spec.
func (s Spec) Words() string {
	at := " at " + s.At + " " + s.Zone
	switch {
	case s.Cron != "":
		return "cron " + s.Cron + " in " + s.Zone
	case s.Once != "":
		return "on " + s.Once + at
	case s.Monthly != 0:
		return "on day " + strconv.Itoa(s.Monthly) + " of each month" + at
	}
	return cmp.Or(s.Days, "every day") + at
}

// Location returns the Spec's zone. A fixed offset is not accepted, since it would be an hour off for half of the year.
func (s Spec) Location() (*time.Location, error) {
	zone, err := zones.Load(s.Zone)
	if err != nil || s.Zone == "" || s.Zone == "Local" || s.Zone == "localtime" {
		return nil, errs.E(errs.Invalid, "zone must name a time zone such as Europe/Berlin or UTC; it is %.40q", s.Zone)
	}
	return zone, nil
}

// A Schedule is a valid Spec.
type Schedule struct {
	// nextOnWall returns the first reading of the wall clock after another, or the zero time. Both are written as times in UTC.
	nextOnWall func(time.Time) time.Time
	zone       *time.Location
	everyHour  bool
	// WithinHour says that it names more than one minute of an hour.
	WithinHour bool
}

// As in crontab, a day matches if it has either the day of the month or the day of the week. That also holds for a field
// such as */2, where Vixie cron wants both; stored schedules rely on it. 29 February may be eight years away.
var parser = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.Extended | cron.DowOrDom).
	WithMaxSearchYears(8)

// Parse checks a Spec. Its errors begin with the field.
func Parse(s Spec) (x Schedule, err error) {
	if s.Cron != "" {
		x, err = parseCron(s)
	} else {
		x.nextOnWall, err = parseTimeOfDay(s)
	}
	if err != nil {
		return Schedule{}, err
	}
	x.zone, err = s.Location()
	return x, err
}

func parseCron(s Spec) (Schedule, error) {
	if s != (Spec{Cron: s.Cron, Zone: s.Zone}) {
		return Schedule{}, errs.E(errs.Invalid, "cron takes the place of at, days, monthly and once; leave those out")
	}
	const form = `cron must have a minute, an hour, a day, a month and a weekday, as in "0 18 * * mon-fri"`
	if !safetext.IsLine(s.Cron, 200) || strings.Contains(s.Cron, "=") {
		return Schedule{}, errs.E(errs.Invalid, form+", in at most 200 characters and without a time zone")
	}
	parsed, err := parser.Parse(withoutIdleSteps(s.Cron))
	if err != nil {
		return Schedule{}, errs.E(errs.Invalid, form+": %v", err)
	}
	fields, ok := parsed.(*cron.SpecSchedule)
	if !ok { // such as @every, which has no fixed times
		return Schedule{}, errs.E(errs.Invalid, form)
	}
	fields.Location = time.UTC
	const allHours, allMinutes = 1<<24 - 1, 1<<60 - 1
	return Schedule{
		nextOnWall: fields.Next,
		everyHour:  fields.Hour&allHours == allHours,
		WithinHour: bits.OnesCount64(fields.Minute&allMinutes) > 1,
	}, nil
}

// cronFields has the first value of each field of an expression, and how many values it has.
var cronFields = []struct{ first, size int }{{0, 60}, {0, 24}, {1, 31}, {1, 12}, {0, 7}}

// withoutIdleSteps replaces each range whose step leaves only its first value, such as */60, by that value. A crontab accepts
// such ranges, but the parser does not. A step larger than its field is still an error: */90 would not mean every 90 minutes.
func withoutIdleSteps(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) != len(cronFields) {
		return expression
	}
	for i, field := range cronFields {
		isValid := func(item string) bool {
			alone := []string{"*", "*", "*", "*", "*"}
			alone[i] = item
			_, err := parser.Parse(strings.Join(alone, " "))
			return err == nil
		}
		items := strings.Split(fields[i], ",")
		for j, item := range items {
			span, stepText, _ := strings.Cut(item, "/")
			step, err := strconv.Atoi(stepText)
			if err != nil || step < 2 || step > field.size || isValid(item) || !isValid(span+"/1") {
				continue
			}
			items[j], _, _ = strings.Cut(span, "-")
			if items[j] == "*" || items[j] == "?" {
				items[j] = strconv.Itoa(field.first)
			}
		}
		fields[i] = strings.Join(items, ",")
	}
	return strings.Join(fields, " ")
}

func parseTimeOfDay(s Spec) (nextOnWall func(time.Time) time.Time, _ error) {
	clock, err := time.Parse("15:04", s.At)
	if err != nil {
		return nil, errs.E(errs.Invalid, "at must be a time of day from 00:00 to 23:59; it is %.40q", s.At)
	}
	days, ok := hours.ParseDays(s.Days)
	switch {
	case s.Days != "" && s.Monthly != 0, s.Once != "" && (s.Days != "" || s.Monthly != 0):
		return nil, errs.E(errs.Invalid, "days, monthly and once exclude each other; give one of them")
	case !ok || !safetext.IsLine(s.Days, 100):
		return nil, errs.E(errs.Invalid, "days must be like mon-fri or sat,sun; it is %.40q", s.Days)
	case s.Monthly < 0 || s.Monthly > 31:
		return nil, errs.E(errs.Invalid, "monthly must be a day from 1 to 31; it is %d", s.Monthly)
	case s.Once != "":
		return parseOnce(s)
	}
	isChosen := func(t time.Time) bool {
		if s.Monthly == 0 {
			return days[t.Weekday()]
		}
		lastDay := time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
		return t.Day() == min(s.Monthly, lastDay)
	}
	return func(after time.Time) time.Time {
		t := time.Date(after.Year(), after.Month(), after.Day(), clock.Hour(), clock.Minute(), 0, 0, time.UTC)
		for !t.After(after) || !isChosen(t) {
			t = t.AddDate(0, 0, 1)
		}
		return t
	}, nil
}

func parseOnce(s Spec) (nextOnWall func(time.Time) time.Time, _ error) {
	t, err := time.Parse(time.DateOnly+" 15:04", s.Once+" "+s.At)
	if err != nil || t.Year() >= 2200 {
		return nil, errs.E(errs.Invalid, "once must be a date such as 2030-12-24, before the year 2200; it is %.40q", s.Once)
	}
	return func(after time.Time) time.Time {
		if t.After(after) {
			return t
		}
		return time.Time{}
	}, nil
}

// Next returns the schedule's first time after another, in its zone, or the zero time if there is none.
//
// It searches the stretches in which the zone's offset is constant, one after the other. The wall clock of a stretch
// is searched from where that of the previous one ended, so each reading belongs to exactly one stretch. Berlin's summer
// begins at 03:00 and is searched from 02:00: it finds 02:30, which is moved up to its start. The winter begins at 02:00
// and is searched from 03:00, so it does not find 02:30 again.
func (s Schedule) Next(after time.Time) time.Time {
	from := after.Truncate(time.Second).Add(time.Second).In(s.zone)
	for {
		wall := s.firstOnWall(from)
		if wall.IsZero() {
			return time.Time{}
		}
		next := from.Add(max(wall.Sub(onWall(from)), 0))
		_, end := from.ZoneBounds()
		if !end.IsZero() && !end.After(from) { // as on the last day of a leap year, where a rule gives the zone's changes
			end = from.Add(time.Hour)
		}
		if end.IsZero() || next.Before(end) {
			return next
		}
		from = end
	}
}

// firstOnWall returns the first reading of the wall clock that is due from an instant on, if the offset stays.
func (s Schedule) firstOnWall(from time.Time) time.Time {
	searched := onWall(from).Add(-time.Second)
	start, _ := from.ZoneBounds()
	if !s.everyHour && !start.IsZero() {
		previousEnd := onWall(start.Add(-time.Second))
		if from.Equal(start) || previousEnd.After(searched) {
			searched = previousEnd
		}
	}
	return s.nextOnWall(searched)
}

// Postponed returns by how much, on the wall clock, a result of Next is later than it was written. That is 0 unless
// the clocks have skipped it. It orders the schedules that a change of the clocks makes due together.
func (s Schedule) Postponed(t time.Time) time.Duration {
	t = t.In(s.zone)
	return max(onWall(t).Sub(s.firstOnWall(t)), 0)
}

// onWall returns what the wall clock of t's zone shows, as a time in UTC.
func onWall(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// Last returns the schedule's last time in the interval (after, until], or the zero time.
// It searches backwards from until in doubling steps, so a long outage costs little.
func (s Schedule) Last(after, until time.Time) (last time.Time) {
	from := until
	for step := time.Minute; last.IsZero() && from.After(after); step = min(2*step, 365*24*time.Hour) {
		from = from.Add(-min(step, from.Sub(after)))
		for t := s.Next(from); !t.IsZero() && !t.After(until); t = s.Next(t) {
			last = t
		}
	}
	return last
}
