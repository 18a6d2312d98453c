package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// Download returns the address of the panel's CSV file, without the decimal sign, or "" if it has none.
func (p panel) Download() string {
	if p.Board.Source == "" || p.Kind == dashboard.KindText {
		return ""
	}
	return p.Board.Source + "&csv=" + p.Digest()
}

// AlarmPage returns the address of the form for an alarm rule on the panel's first channel, or "" if the viewer has none.
func (p panel) AlarmPage() string {
	i := slices.IndexFunc(p.Sources, func(s dashboard.PanelSource) bool { return s.Channel != "" })
	if i < 0 || !p.Board.mayAddAlarms {
		return ""
	}
	source := p.Sources[i]
	if scopeOf(source) == "" && source.Where == "" {
		source.Device = p.Board.Device
	}
	device := p.FullName(source.Device)
	return pageOf("/alarms", p.Board.Org, "channel", source.Channel, "type", source.Type, "device", device, "group", source.Group) + "#new-rule"
}

// ExchangePage returns the address at which the viewer can state that one of the panel's meters was exchanged, or "".
func (p panel) ExchangePage() string {
	if p.Consumption == nil || !p.Board.mayStateExchanges {
		return ""
	}
	_, back, _ := strings.Cut(p.Board.Source, "?")
	x := p.Consumption.Jump
	if x == nil {
		source := p.Sources[0]
		return pageOf(exchangesPath, p.Board.Org, "dashboard", back, "device", cmp.Or(source.Device, p.Board.Device), "channel", source.Channel)
	}
	return pageOf(exchangesPath, p.Board.Org, "dashboard", back, "device", x.Source, "channel", x.Channel,
		"time", x.Time.UTC().Format(time.RFC3339), "old", numberText(&x.OldReading), "new", numberText(&x.NewReading))
}

// downloadPanel answers with the panel of a view that the parameter csv names.
func (s *server) downloadPanel(w http.ResponseWriter, r *http.Request, v *dashboard.View) error {
	chosen, err := v.Panel(r.URL.Query().Get("csv"))
	if err != nil {
		return err
	}
	shown, err := newBoardPeriod(r, v.Definition, time.Now())
	if err != nil {
		return err
	}
	heading := panel{Content: dashboard.Content{Panel: chosen}}.Heading()
	return s.downloadCSV(w, r, v.Definition.Name+" "+heading, func(sheet *csvsheet.Writer) error {
		return v.WriteSheet(r.Context(), chosen, shown.period, sheet)
	})
}

// operateControl moves a switch or a slider, or presses a button. The query names the dashboard, as for its panels.
func (s *server) operateControl(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	v, _, err := s.openBoard(r, actor, org.ID, r.URL.Query())
	if err != nil {
		return err
	}
	if err := v.Operate(r.Context(), r.PostFormValue("panel"), r.PostFormValue("target"), r.PostFormValue("position")); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/html") // or the browser complains that the empty answer is no XML
	w.WriteHeader(http.StatusNoContent)
	return nil
}
