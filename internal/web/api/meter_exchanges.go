package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

func (s *server) meterExchangeRoutes(r router) {
	get(r, "/orgs/{org}/meter-exchanges", "list-meter-exchanges", "List the stated exchanges of meters", s.listMeterExchanges)
	create(r, "/orgs/{org}/meter-exchanges", "create-meter-exchange", "State that a meter was exchanged", s.createMeterExchange)
	remove(r, "/orgs/{org}/meter-exchanges/{id}", "delete-meter-exchange", "Delete a stated exchange of a meter", s.deleteMeterExchange)
}

// NewMeterExchange states that the meter behind a channel was replaced, so that consumption panels need not guess.
type NewMeterExchange struct {
	Device     string    `json:"device" doc:"ID or TYPE:ID, or a recorded topic."`
	Channel    string    `json:"channel"`
	Time       time.Time `json:"time" doc:"Within a day of the exchange."`
	OldReading float64   `json:"old_reading" doc:"The last reading of the old meter, as the history records it: after the channel's scale and offset."`
	NewReading float64   `json:"new_reading" doc:"The first reading of the new meter."`
}

// MeterExchange is a stated exchange of a meter.
type MeterExchange struct {
	ID string `json:"id"`
	NewMeterExchange
	Unit string `json:"unit,omitempty" doc:"Of both readings: the one that the channel was recorded in at that time, if it is known."`
}

func meterExchangeOf(x dashboard.MeterExchange) MeterExchange {
	stated := NewMeterExchange{Device: x.Source, Channel: x.Channel, Time: x.Time, OldReading: x.OldReading, NewReading: x.NewReading}
	return MeterExchange{ID: x.ID, NewMeterExchange: stated, Unit: x.Unit}
}

func (s *server) listMeterExchanges(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	InPage
	Device string `query:"device" maxLength:"512" doc:"Only those of this device or topic."`
}) (*body[list[MeterExchange]], error) {
	all, next, err := s.Dashboards.Exchanges(ctx, actor, in.org(), in.Device, in.page())
	return replyPage(all, next, err, meterExchangeOf)
}

func (s *server) createMeterExchange(ctx context.Context, actor iam.Actor, in *inOrgBody[NewMeterExchange]) (*created[MeterExchange], error) {
	b := in.Body
	stated := dashboard.MeterExchange{Source: b.Device, Channel: b.Channel, Time: b.Time, OldReading: b.OldReading, NewReading: b.NewReading}
	x, err := s.Dashboards.CreateExchange(ctx, actor, in.org(), stated)
	if err != nil {
		return nil, err
	}
	return &created[MeterExchange]{Location: base + "/orgs/" + in.Org + "/meter-exchanges/" + x.ID, Body: meterExchangeOf(x)}, nil
}

func (s *server) deleteMeterExchange(ctx context.Context, actor iam.Actor, in *struct {
	InOrg
	ID string `path:"id" maxLength:"40"`
}) error {
	return s.Dashboards.DeleteExchange(ctx, actor, in.org(), in.ID)
}
