package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func (s *server) formulaRoutes(r router) {
	act(r, "/orgs/{org}/types/{type}/formulas/preview", "preview-formula", "Try a formula on a device's latest readings", s.previewFormula)
	get(r, "/orgs/{org}/types/{type}/formulas/backfills", "list-backfills", "Show how far the past of computed channels has been computed", s.listBackfills)
	act(r, "/orgs/{org}/types/{type}/formulas/backfills", "start-backfill", "Compute the past of a computed channel, without raising alarms", s.startBackfill)
	act(r, "/orgs/{org}/types/{type}/formulas/replacement", "preview-replace", "Count the values that computing the past anew would delete", s.previewReplace)
}

// FormulaDraft is a formula to try.
type FormulaDraft struct {
	Channel string `json:"channel" minLength:"1" maxLength:"200"`
	Formula string `json:"formula" minLength:"1"`
	MaxAge  string `json:"max_age,omitempty" doc:"As in the channel."`
	Device  string `json:"device" minLength:"1" maxLength:"200" doc:"One of the type, as ID or TYPE:ID."`
}

func (s *server) previewFormula(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body FormulaDraft
}) (*body[history.FormulaTrial], error) {
	b := in.Body
	trial, err := s.History.TryFormula(ctx, actor, in.org(), in.Type, b.Channel, reading.Formula{Text: b.Formula, MaxAge: b.MaxAge}, b.Device)
	return reply(trial, err, same)
}

func (s *server) listBackfills(ctx context.Context, actor iam.Actor, in *InType) (*body[list[history.Backfill]], error) {
	all, err := s.History.Backfills(ctx, actor, in.org(), in.Type)
	return replyPage(all, "", err, same)
}

// NewBackfill is the request to compute a channel's past.
type NewBackfill struct {
	Channel string    `json:"channel" minLength:"1" maxLength:"200"`
	Since   time.Time `json:"since"`
	Replace bool      `json:"replace,omitempty" doc:"Delete each device's values first, unless it has some from before since."`
}

func (s *server) startBackfill(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body NewBackfill
}) (*body[history.Backfill], error) {
	job, err := s.History.StartBackfill(ctx, actor, in.org(), in.Type, in.Body.Channel, in.Body.Since, in.Body.Replace)
	return reply(job, err, same)
}

func (s *server) previewReplace(ctx context.Context, actor iam.Actor, in *struct {
	InType
	Body NewBackfill
}) (*body[history.ReplacePreview], error) {
	preview, err := s.History.PreviewReplace(ctx, actor, in.org(), in.Type, in.Body.Channel, in.Body.Since)
	return reply(preview, err, same)
}
