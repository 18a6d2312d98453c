package console

import (
	"net/http"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

const exchangesPath = "/dashboards/exchanges"

// An exchangesPage lists the stated exchanges of meters, and has the form for another.
type exchangesPage struct {
	frame
	said
	Exchanges []dashboard.MeterExchange
	Pages     pager
	Form      []input
	Dashboard string // the query of the one that has led here, or ""
}

// Number writes a reading with all its digits.
func (exchangesPage) Number(v float64) string { return numberText(&v) }

// showExchanges fills the form in from the address that panel.ExchangePage has made.
func (s *server) showExchanges(w http.ResponseWriter, r *http.Request, actor iam.Actor, p exchangesPage) (err error) {
	p.frame, err = s.ofOrg(r, actor)
	if err != nil {
		return err
	}
	q := r.URL.Query()
	all, next, err := s.Dashboards.Exchanges(r.Context(), actor, p.Org.ID, "", iam.Page{After: q.Get("after")})
	if err != nil {
		return err
	}
	p.Exchanges, p.Dashboard = all, r.FormValue("dashboard")
	p.Pages = pagerOf(q.Get("after"), next, exchangesPath, p.Org.ID)
	at, err := time.Parse(time.RFC3339, q.Get("time"))
	if err != nil {
		at = time.Now()
	}
	hint, err := s.exchangeHint(r, actor, p.Org.ID, at)
	if err != nil {
		return err
	}
	p.Form = []input{
		oneSource.input("Device", q.Get("device")),
		{Name: "channel", Label: "Channel", Value: q.Get("channel")},
		{Name: "time", Label: "Time of the exchange", Type: "datetime-local", Value: at.UTC().Format(localTime), At: newMoment(at),
			Hint: "The time need not be exact, but the day must be."},
		{Name: "old_reading", Label: "Last reading of the old meter", Type: "number", Value: q.Get("old"), Hint: hint},
		{Name: "new_reading", Label: "First reading of the new meter", Type: "number", Value: q.Get("new")},
	}
	return s.render(w, r, p.status(), "meter_exchanges.html", p)
}

// exchangeHint says in which unit the form wants its readings. It names that unit if the request names a meter.
func (s *server) exchangeHint(r *http.Request, actor iam.Actor, org auth.OrgID, at time.Time) (string, error) {
	const general = "Give both readings in the recorded unit, after the channel's scale and offset."
	device, channel := r.FormValue("device"), r.FormValue("channel")
	if device == "" || channel == "" {
		return general, nil
	}
	reader, err := s.History.Reader(r.Context(), actor, org)
	if err != nil {
		return "", err
	}
	source, err := reader.Source(r.Context(), device)
	if code := errs.CodeOf(err); err != nil && (code == errs.NotFound || code == errs.Invalid) {
		return general, nil // saving the form says what is wrong
	}
	if err != nil {
		return "", err
	}
	unit, err := dashboard.RecordedUnit(r.Context(), reader, source, channel, at)
	if err != nil || unit == "" {
		return general, err
	}
	return "Give both readings in " + unit + ", the unit that this channel is recorded in.", nil
}

func (s *server) changeExchanges(w http.ResponseWriter, r *http.Request, actor iam.Actor, f frame) error {
	org := f.Org.ID
	if posted(r, "do") == "delete" {
		if err := s.Dashboards.DeleteExchange(r.Context(), actor, org, posted(r, "id")); err != nil {
			return showRefusal(w, r, actor, err, s.showExchanges, exchangesPage{})
		}
		return leadTo(w, r, exchangesPath, org, "deleted")
	}
	r = collectWarnings(r)
	if _, err := s.createExchange(r, actor, org); err != nil {
		return showRefusal(w, r, actor, err, s.showExchanges, exchangesPage{})
	}
	back, _ := url.ParseQuery(posted(r, "dashboard")) // a malformed one leads to the list
	if back.Has("id") || back.Has("type") {
		shown := only(back, "id", "type", "device", "range", "from", "to", "zone")
		return s.warnAndRedirect(w, r, actor, pageOf("/dashboards/one", org, "done", "saved")+"&"+shown.Encode())
	}
	return s.warnAndLeadTo(w, r, actor, exchangesPath, org, "saved")
}

func (s *server) createExchange(r *http.Request, actor iam.Actor, org auth.OrgID) (x dashboard.MeterExchange, err error) {
	x.Source, x.Channel = posted(r, "device"), posted(r, "channel")
	var mistakes iam.Mistakes
	x.Time, err = formTime(r, "time")
	mistakes.Add(err)
	x.OldReading, err = typedNumber("old reading", posted(r, "old_reading"))
	mistakes.Add(err)
	x.NewReading, err = typedNumber("new reading", posted(r, "new_reading"))
	mistakes.Add(err)
	if len(mistakes) == 0 {
		return s.Dashboards.CreateExchange(r.Context(), actor, org, x)
	}
	reader, err := s.History.Reader(r.Context(), actor, org)
	if err != nil {
		return x, err
	}
	mistakes.Add(x.Check(r.Context(), reader, time.Now()))
	return x, mistakes.Err()
}
