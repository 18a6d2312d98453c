package history

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/audit"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/reading"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/series"
	"github.com/keepmq/keepmq/internal/store"
)

// Import adds past readings of a source, for whoever may publish its events.
// Readings that are there already stay, so repeating it is harmless. Alarms ignore it.
func (s *Service) Import(ctx context.Context, a registry.Actor, org auth.OrgID, source string, values []reading.Value) error {
	r, err := s.reader(ctx, a, org, permission.EventPublish, permission.CommandPublish)
	if err != nil {
		return err
	}
	if source, err = r.Source(ctx, source); err != nil || len(values) == 0 {
		return err
	}
	readings := make([]series.Reading, len(values))
	for i, v := range values {
		if err := v.Check(); err != nil {
			return errs.E(errs.Invalid, "reading %d: %v", i+1, err)
		}
		if v.Time <= 0 || v.Time > time.Now().Add(reading.MaxAhead).UnixMilli() {
			return errs.E(errs.Invalid, "reading %d: its time must be after 1970 and not in the future", i+1)
		}
		readings[i] = series.Reading{Name: series.Name{Source: source, Channel: v.Channel}, Time: v.Time, Nanos: v.Nanos, Value: v.Number, Residue: v.Residue, Text: v.Text}
	}
	if err := s.audit(ctx, event(a, org, "history.import", source, map[string]any{"readings": len(values)})); err != nil {
		return err
	}
	outcomes, err := s.Store.Append(ctx, org, readings, nil)
	if i := slices.Index(outcomes, series.NoChannel); err == nil && i >= 0 {
		return errs.E(errs.Conflict, "%s: %s", reading.QuoteChannel(readings[i].Channel), tooManyChannels)
	}
	return err
}

// Delete removes a channel with all its data or, with "", all channels of the source.
func (s *Service) Delete(ctx context.Context, a registry.Actor, org auth.OrgID, source, channel string) error {
	if err := s.mayManage(ctx, a, org); err != nil {
		return err
	}
	r, err := s.Reader(ctx, a, org)
	if err == nil {
		source, err = r.Source(ctx, source)
	}
	if err == nil && channel != "" {
		_, err = r.Channel(ctx, source, channel)
	}
	if err == nil {
		err = s.audit(ctx, event(a, org, "history.delete", source, map[string]any{"channel": channel}))
	}
	if err != nil {
		return err
	}
	return s.Store.Delete(ctx, org, series.Name{Source: source, Channel: channel})
}

// audit records a change of the readings before it is made: they are in another store.
func (s *Service) audit(ctx context.Context, e audit.Event) error {
	return s.DB.Update(store.ForOrg(ctx, string(e.Org)), func(tx *store.Tx) error { return audit.Append(ctx, tx, e) })
}
