package console

import (
	"net/http"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/web/sheets"
)

// A csvForm offers a download: part "download CSV".
type csvForm struct {
	Path     string
	Query    url.Values
	Contents string
	Comma    bool // as guessed from the browser's language
}

func newCSVForm(r *http.Request, path string, org auth.OrgID, q url.Values, contents string) csvForm {
	q.Set("org", string(org))
	return csvForm{Path: path, Query: q, Contents: contents, Comma: csvsheet.UsesDecimalComma(r.Header.Get("Accept-Language"))}
}

func devicesCSVForm(r *http.Request, p devicesPage) csvForm {
	q := only(p.query, "search", "where", "type", "name", "gateway", "group", "state")
	q["column"] = p.Columns.Chosen
	return newCSVForm(r, "/devices.csv", p.Org.ID, q, "The devices on all pages of this list.")
}

func historyCSVForm(r *http.Request, b *board) csvForm {
	q := only(b.query, "range", "from", "to")
	q.Set("device", b.Device)
	return newCSVForm(r, "/devices/history.csv", b.Org, q, "Every reading of this period, of all channels.")
}

func (s *server) sheets(r *http.Request, org auth.OrgID) *sheets.Request {
	return &sheets.Request{
		Access: s.registry.Access, Devices: s.registry.Devices, Inventory: s.Inventory, History: s.History, Alarms: s.Alarms,
		Org: org, Authenticate: func() (iam.Actor, error) { return s.session(r) },
	}
}

func (s *server) downloadDevices(w http.ResponseWriter, r *http.Request, _ iam.Actor, org records.Org) error {
	q := r.URL.Query()
	filter, _ := filterOf(q).OfInventory()
	return s.downloadCSV(w, r, org.Name+" devices", func(out *csvsheet.Writer) error {
		return s.sheets(r, org.ID).WriteDevices(r.Context(), out, filter, q["column"])
	})
}

func (s *server) downloadAlarms(w http.ResponseWriter, r *http.Request, _ iam.Actor, org records.Org) error {
	filter := alarm.Filter{Cleared: true, Rule: r.URL.Query().Get("of")}
	return s.downloadCSV(w, r, org.Name+" alarms "+filter.Rule, func(out *csvsheet.Writer) error {
		return s.sheets(r, org.ID).WriteAlarms(r.Context(), out, filter)
	})
}

func (s *server) downloadHistory(w http.ResponseWriter, r *http.Request, _ iam.Actor, org records.Org) error {
	device := r.URL.Query().Get("device")
	if device == "" {
		return errs.E(errs.Invalid, "name a device")
	}
	shown, err := newBoardPeriod(r, dashboard.Definition{}, time.Now())
	if err != nil {
		return err
	}
	chosen := sheets.Readings{Source: device, From: shown.period.From, To: shown.period.To}
	return s.downloadCSV(w, r, device+" history "+shown.Range, func(out *csvsheet.Writer) error {
		return s.sheets(r, org.ID).WriteReadings(r.Context(), out, chosen)
	})
}
