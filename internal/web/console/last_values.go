package console

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// maxOverviewValues bounds the stored values of one device on the overview.
const maxOverviewValues = 8

// lastValues returns, for each device, the latest stored values of up to limit channels;
// after an error, the remaining ones are empty. The values come from the history, so
// showing them costs the publish path nothing more.
func (s *server) lastValues(ctx context.Context, actor iam.Actor, f frame, limit int, devices ...records.Device) ([]reading, error) {
	all := make([]reading, len(devices))
	if len(devices) == 0 || !f.may.Has(rbac.EventReceive) {
		return all, nil
	}
	reader, err := s.History.Reader(ctx, actor, f.Org.ID)
	if err != nil {
		return all, optional(err)
	}
	for i, d := range devices {
		channels, err := reader.Channels(ctx, d.Type+":"+d.ID)
		if optional(err) != nil {
			return all, err
		}
		for _, c := range channels[:min(len(channels), limit)] {
			last, err := c.Last(ctx)
			if err != nil {
				return all, err
			}
			if last == nil {
				continue
			}
			value := field{c.Channel, last.Text}
			if last.Count > 0 {
				value.Value = last.Sum / float64(last.Count)
			}
			all[i].Fields = append(all[i].Fields, value)
			if at := time.UnixMilli(last.Time); at.After(all[i].Time) {
				all[i].Time = at
			}
		}
	}
	return all, nil
}
