package console

import (
	"net/http"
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
