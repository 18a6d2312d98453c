package console

import (
	"cmp"
	"fmt"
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
	Zone     string
	OwnZone  bool // the dashboard sets it; otherwise it is the viewer's, or UTC until a script has reported that
	Ranges   []tab
	Calendar []tab // today, last month and the like

	Previous, Next string // the queries for the neighbouring periods; "": there is none

	period dashboard.Period
	query  url.Values // asks for it again
}

// newBoardPeriod returns the period that a request asks for.
func newBoardPeriod(r *http.Request, d dashboard.Definition, now time.Time) (boardPeriod, error) {
	q := r.URL.Query()
	zone, err := d.Location(q.Get("zone"))
	if err != nil { // a browser may know a zone that is newer than this server
		zone = time.UTC
	}
	period, name, err := periodOf(q, d.Range, now.In(zone))
	if err != nil {
		return boardPeriod{}, err
	}
	b := boardPeriod{
		Range: name, Zone: zone.String(), OwnZone: d.Zone != "", period: period, query: only(q, "from", "to"),
		From: period.From.UnixMilli(), To: period.To.UnixMilli(), Step: period.Step().Milliseconds(),
	}
	b.query.Set("range", name)
	b.query.Set("zone", b.Zone)
	b.Previous, b.Next = shiftedQuery(period, -1, now), shiftedQuery(period, 1, now)
	b.addTabs(r)
	return b, nil
}

// shiftedQuery returns the query for the period that comes n after p, or "".
func shiftedQuery(p dashboard.Period, n int, now time.Time) string {
	shifted, name, ok := p.Shifted(n, now)
	switch {
	case !ok:
		return ""
	case name != "":
		return "range=" + name
	}
	return fmt.Sprintf("from=%d&to=%d", shifted.From.UnixMilli(), shifted.To.UnixMilli())
}

// periodOf returns the period that a query asks for, in the zone of now, and the name of its range unless it is fixed.
func periodOf(q url.Values, fallback string, now time.Time) (dashboard.Period, string, error) {
	if q.Has("from") || q.Has("to") {
		from, badFrom := strconv.ParseUint(q.Get("from"), 10, 47)
		to, badTo := strconv.ParseUint(q.Get("to"), 10, 47)
		if badFrom != nil || badTo != nil {
			return dashboard.Period{}, "", errs.E(errs.Invalid, "from and to must be times in milliseconds since 1970")
		}
		return dashboard.Period{From: time.UnixMilli(int64(from)).In(now.Location()), To: time.UnixMilli(int64(to))}, "", nil
	}
	named, err := dashboard.RangeNamed(cmp.Or(q.Get("range"), fallback))
	return named.At(now), named.Name, err
}

// addTabs adds links to the request's page for each range.
func (b *boardPeriod) addTabs(r *http.Request) {
	q := only(r.URL.Query(), "org", "id", "type", "device", "show", "after")
	path := r.URL.Path
	if strings.HasPrefix(path, "/devices/one/") { // a form's answer shows the device's page
		path, q = "/devices/one", only(r.Form, "org", "id", "type")
	}
	for _, x := range dashboard.Ranges {
		q.Set("range", x.Name)
		link := tab{x.Words(), path + "?" + q.Encode(), x.Name == b.Range}
		if x.Length > 0 {
			b.Ranges = append(b.Ranges, link)
		} else {
			b.Calendar = append(b.Calendar, link)
		}
	}
}

// CalendarWords names the part of the calendar that is shown, if one is.
func (b boardPeriod) CalendarWords() string {
	for _, link := range b.Calendar {
		if link.Here {
			return link.Words
		}
	}
	return ""
}

func rangeChoices() (all []choice) {
	for _, x := range dashboard.Ranges {
		all = append(all, choice{x.Name, x.Words()})
	}
	return all
}
