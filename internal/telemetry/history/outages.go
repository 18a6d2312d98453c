package history

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// withOutages gives a grid that averages by time the outages of a period: those of one device or, if that is zero, of all.
func (r *Reader) withOutages(ctx context.Context, grid tsdb.Grid, device records.DeviceName, from, to int64) (tsdb.Grid, error) {
	if grid.ByTime == nil {
		return grid, nil
	}
	margin := 32 * grid.Step // the first and the last step may reach beyond the period, by a month at most
	all, err := presence.ReadOutages(ctx, r.s.DB, r.org, device, from-margin, to+margin, time.UnixMilli(grid.ByTime.Until))
	if err != nil || len(all) == 0 {
		return grid, err
	}
	lineages, err := r.s.Devices.Lineages(ctx, r.org)
	if err != nil {
		return grid, err
	}
	grid.ByTime = new(*grid.ByTime)
	grid.ByTime.Outages = map[string][]tsdb.Span{}
	for _, o := range slices.Backward(all) {
		stored, _ := storedName(lineages, o.Device.String())
		grid.ByTime.Outages[stored] = append(grid.ByTime.Outages[stored], tsdb.Span{From: o.From, To: o.To})
	}
	return grid, nil
}
