package rollout

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // a container may have no zone files

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A window is the periods in which updates may start. Without any, they always may.
type window []period

// A period opens on some days of the week. If it ends before it begins, it ends the next day.
type period struct {
	days     [7]bool
	from, to int // minutes on the zone's clock
	zone     *time.Location
}

var periodForm = regexp.MustCompile(`^\s*([A-Za-z,\s-]*?)\s*(\d\d?:\d\d)\s*-\s*(\d\d?:\d\d)(?:\s+([\w/+-]+))?\s*$`)

// parseWindow reads periods of the form [DAYS] FROM-TO [ZONE], with semicolons between them.
func parseWindow(text string) (w window, err error) {
	if text == "" {
		return nil, nil
	}
	malformed := errs.E(errs.Invalid, `window must be like "02:00-04:00" or "Mon-Fri 22:00-04:00 Europe/Berlin", in at most 300 characters; it is %.60q`, text)
	for part := range strings.SplitSeq(text, ";") {
		m := periodForm.FindStringSubmatch(part)
		if m == nil || len(text) > 300 {
			return nil, malformed
		}
		p := period{from: minutes(m[2]), to: minutes(m[3])}
		if p.from < 0 || p.to < 0 || p.from == p.to || p.from == 24*60 {
			return nil, malformed
		}
		for days := range strings.SplitSeq(cmp.Or(m[1], "sun-sat"), ",") {
			from, to, _ := strings.Cut(days, "-")
			first, last := weekday(from), weekday(cmp.Or(to, from))
			if first < 0 || last < 0 {
				return nil, malformed
			}
			for i := range (last-first+7)%7 + 1 {
				p.days[(first+i)%7] = true
			}
		}
		if p.zone, err = time.LoadLocation(m[4]); err != nil {
			return nil, errs.E(errs.Invalid, "window: there is no time zone %.40q; use a name such as Europe/Berlin or UTC", m[4])
		}
		w = append(w, p)
	}
	return w, nil
}

func minutes(clock string) int {
	if clock == "24:00" {
		return 24 * 60
	}
	t, err := time.Parse("15:04", clock)
	if err != nil {
		return -1
	}
	return t.Hour()*60 + t.Minute()
}

func weekday(name string) int {
	name = strings.ToLower(strings.TrimSpace(name))
	for day := range 7 {
		if len(name) >= 2 && strings.HasPrefix(strings.ToLower(time.Weekday(day).String()), name) {
			return day
		}
	}
	return -1
}

func (w window) open(now time.Time) bool {
	return len(w) == 0 || slices.ContainsFunc(w, func(p period) bool {
		t := now.In(p.zone)
		minute, day := t.Hour()*60+t.Minute(), t.Weekday()
		if p.from < p.to {
			return p.days[day] && minute >= p.from && minute < p.to
		}
		return p.days[day] && minute >= p.from || p.days[(day+6)%7] && minute < p.to
	})
}
