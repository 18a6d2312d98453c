package console

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// A boardPeriod is the time that a board shows.
type boardPeriod struct {
	Range    string // "": the period is fixed
	From, To int64  // Unix milliseconds
	Step     int64
	Ranges   []tab

	period dashboard.Period
	query  url.Values // asks for it again
}

// newBoardPeriod returns the period that a request asks for.
func newBoardPeriod(r *http.Request, d dashboard.Definition, now time.Time) (boardPeriod, error) {
	period, name, err := periodOf(r.URL.Query(), d.Range, now)
	if err != nil {
		return boardPeriod{}, err
	}
	query := only(r.URL.Query(), "from", "to")
	query.Set("range", name)
	return boardPeriod{
		Range: name, Ranges: rangeTabs(r, name), period: period, query: query,
		From: period.From.UnixMilli(), To: period.To.UnixMilli(), Step: period.Step().Milliseconds(),
	}, nil
}

// periodOf returns the period that a query asks for, and the name of its range unless it is fixed.
func periodOf(q url.Values, fallback string, now time.Time) (dashboard.Period, string, error) {
	if q.Has("from") || q.Has("to") {
		from, badFrom := strconv.ParseUint(q.Get("from"), 10, 47)
		to, badTo := strconv.ParseUint(q.Get("to"), 10, 47)
		if badFrom != nil || badTo != nil {
			return dashboard.Period{}, "", errs.E(errs.Invalid, "from and to must be times in milliseconds since 1970")
		}
		return dashboard.Period{From: time.UnixMilli(int64(from)), To: time.UnixMilli(int64(to))}, "", nil
	}
	name := cmp.Or(q.Get("range"), fallback, dashboard.DefaultRange)
	length := dashboard.RangeLength(name)
	if length == 0 {
		return dashboard.Period{}, "", errs.E(errs.Invalid, "range must be 15m, 1h, 6h, 24h, 7d, 30d or 1y")
	}
	return dashboard.Period{From: now.Add(-length), To: now}, name, nil
}

// rangeTabs returns links to the request's page for each range.
func rangeTabs(r *http.Request, current string) (tabs []tab) {
	q := only(r.URL.Query(), "org", "id", "type", "device", "show", "after")
	path := r.URL.Path
	if strings.HasPrefix(path, "/devices/one/") { // a form's answer shows the device's page
		path, q = "/devices/one", only(r.Form, "org", "id", "type")
	}
	for _, x := range dashboard.Ranges {
		q.Set("range", x.Name)
		tabs = append(tabs, tab{x.Name, path + "?" + q.Encode(), x.Name == current})
	}
	return tabs
}
