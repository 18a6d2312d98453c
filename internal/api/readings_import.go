package api

import (
	"context"

	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/reading"
	"github.com/keepmq/keepmq/internal/registry"
)

// ReadingImport is past readings of one channel. Those that exist already stay as they are.
type ReadingImport struct {
	Device  string    `json:"device" maxLength:"200"`
	Channel string    `json:"channel,omitempty" maxLength:"200"`
	Times   []int64   `json:"times,omitempty" doc:"Milliseconds since 1970. With none, only the device is checked."`
	Values  []float64 `json:"values,omitempty" doc:"One for each time."`
	Texts   []string  `json:"texts,omitempty" doc:"None, or one for each time. One that is not empty replaces the value."`
}

func (s *server) importReadings(ctx context.Context, actor registry.Actor, in *struct {
	InOrg
	Body ReadingImport
}) error {
	b := in.Body
	if len(b.Values) != len(b.Times) || len(b.Texts) > 0 && len(b.Texts) != len(b.Times) {
		return errs.E(errs.Invalid, "values, and texts if given, must be as many as times")
	}
	values := make([]reading.Value, len(b.Times))
	for i, t := range b.Times {
		if values[i] = (reading.Value{Channel: b.Channel, Time: t, Number: b.Values[i]}); len(b.Texts) > 0 {
			values[i].Text = b.Texts[i]
		}
	}
	return s.history.Import(ctx, actor, in.org(), b.Device, values)
}
