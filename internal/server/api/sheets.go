package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/keepmq/keepmq/internal/base/csvsheet"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/server/sheets"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// InSheet says how a file for a spreadsheet writes numbers and times.
type InSheet struct {
	Decimal string `query:"decimal" enum:"point,comma" doc:"For a spreadsheet: with comma, numbers are 1,5 and semicolons separate cells. Default: point."`
	Zone    string `query:"zone" maxLength:"64" doc:"For a spreadsheet: the time zone, such as Europe/Berlin. Default: UTC."`
}

type sheetFunc func(context.Context, *sheets.Request, *csvsheet.Writer) error

// sheet answers with a file for a spreadsheet. A failure midway breaks the answer off.
func (s *server) sheet(org auth.OrgID, in InSheet, write sheetFunc) (*huma.StreamResponse, error) {
	zone, err := tsdb.LoadZone(cmp.Or(in.Zone, "UTC"))
	if err != nil {
		return nil, err
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		r, w := humago.Unwrap(c)
		ctx := r.Context()
		request := &sheets.Request{
			Access: s.registry.Access, Inventory: s.Inventory, History: s.history, Alarms: s.alarms,
			Org: org, Authenticate: func() (iam.Actor, error) { return s.caller(r) },
		}
		file := &lasting{w: w, rc: http.NewResponseController(w), kind: csvsheet.ContentType}
		out := csvsheet.NewWriter(file, csvsheet.Format{DecimalComma: in.Decimal == "comma", Zone: zone})
		err := write(ctx, request, out)
		if err != nil && !file.begun {
			s.noteDenied(c.Context(), err)
			s.problem(c.Context(), err).write(w)
			return
		}
		if err != nil || out.Flush() != nil {
			s.log.InfoContext(ctx, "download cut short", "request", requestID(ctx), "err", err)
			panic(http.ErrAbortHandler)
		}
	}}, nil
}

func (s *server) exportDevices(_ context.Context, _ iam.Actor, in *struct {
	InOrg
	InDeviceFilter
	InSheet
	State    string   `query:"state" enum:"online,offline,refused,disabled,alarm" doc:"Only devices in this state, or with an open alarm."`
	Channels []string `query:"channel" doc:"Add the latest readings of up to 6 channels, with commas between them."`
}) (*huma.StreamResponse, error) {
	filter := in.filter()
	filter.State = in.State
	return s.sheet(in.org(), in.InSheet, func(ctx context.Context, r *sheets.Request, out *csvsheet.Writer) error {
		return r.WriteDevices(ctx, out, filter, in.Channels)
	})
}

func (s *server) exportAlarms(_ context.Context, _ iam.Actor, in *struct {
	InOrg
	InSheet
	All    bool   `query:"all" doc:"Cleared alarms too."`
	Device string `query:"device" maxLength:"200" doc:"Only the alarms of this device or topic."`
	Rule   string `query:"rule" maxLength:"200" doc:"Only the alarms of this rule."`
}) (*huma.StreamResponse, error) {
	filter := alarm.Filter{Cleared: in.All, Rule: in.Rule}
	if in.Device != "" {
		filter.Sources = []string{in.Device}
	}
	return s.sheet(in.org(), in.InSheet, func(ctx context.Context, r *sheets.Request, out *csvsheet.Writer) error {
		return r.WriteAlarms(ctx, out, filter)
	})
}

func (s *server) readingsSheet(in InReadings, format InSheet) (*huma.StreamResponse, error) {
	chosen := sheets.Readings{Source: in.Device, Channel: in.Channel}
	chosen.From, chosen.To = in.period()
	return s.sheet(in.org(), format, func(ctx context.Context, r *sheets.Request, out *csvsheet.Writer) error {
		return r.WriteReadings(ctx, out, chosen)
	})
}
