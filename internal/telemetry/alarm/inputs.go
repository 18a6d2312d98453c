package alarm

import (
	"cmp"
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// AddInputs sets Inputs for the alarms on computed channels, if the caller may read the inputs and they can be read in time.
func (s *Service) AddInputs(ctx context.Context, a iam.Actor, org auth.OrgID, all []Alarm) {
	ctx, cancel := context.WithTimeout(iam.ForOrg(ctx, org), readingsTimeout)
	defer cancel()
	rules, err := readRules(ctx, s.DB, org)
	if err != nil {
		return
	}
	channels, displayOf := map[string]string{}, s.displays(ctx, org)
	for _, r := range rules {
		channels[r.Name] = r.Channel
	}
	var reader *history.Reader
	for i := range all {
		x := &all[i]
		channel := channels[x.Rule]
		if d := displayOf(x.Source, channel); d == nil || d.Formula == nil || !strings.HasPrefix(x.Summary, channel+" ") {
			continue
		}
		if reader == nil {
			if reader, err = s.History.Reader(ctx, a, org); err != nil {
				return
			}
		}
		x.Inputs, _ = s.inputsOf(ctx, reader, x, channel) // the alarm is complete without them
	}
}

// inputsOf returns the values of a computed channel's inputs at the time an alarm was raised.
func (s *Service) inputsOf(ctx context.Context, reader *history.Reader, x *Alarm, channel string) (string, error) {
	at, err := store.Value[int64](ctx, s.DB, `SELECT reading_ms FROM alarm WHERE org = $1 AND id = $2`, x.org, x.ID)
	if err != nil {
		return "", err
	}
	inputs, _, err := reader.Inputs(ctx, x.Source, channel)
	if err != nil {
		return "", err
	}
	inputs = inputs[:min(len(inputs), maxInputsShown)]
	displays, err := reader.Displays(ctx, inputs...)
	if err != nil {
		return "", err
	}
	var texts []string
	for _, input := range inputs {
		p, found, err := input.At(ctx, cmp.Or(at, x.Raised.UnixMilli()))
		if err != nil {
			return "", err
		}
		if found {
			d := displays[input.Name]
			texts = append(texts, d.Label+" "+d.Text(p))
		}
	}
	return strings.Join(texts, ", "), nil
}
