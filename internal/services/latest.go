package services

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// latestValues lets the inventory, which lies below the history, sort by readings.
type latestValues struct{ history *history.Service }

// each is inventory.Config.Latest. It refuses a channel without readings, so that a list by name does not pass for a ranking.
func (l latestValues) each(ctx context.Context, a iam.Actor, org auth.OrgID, channel string, visit func(string, inventory.Value)) error {
	reader, err := l.history.Reader(ctx, a, org)
	if err != nil {
		return err
	}
	fleet, err := reader.Fleet(ctx, selector.Selector{})
	if err != nil {
		return err
	}
	found := false
	err = fleet.Latest(ctx, channel, func(some []tsdb.Latest) error {
		for i := range some {
			switch last := &some[i].Last; {
			case last.Count > 0:
				visit(some[i].Source, inventory.Value{Number: last.Mean()})
			case last.Time != 0:
				visit(some[i].Source, inventory.Value{Text: last.Text, IsText: true})
			}
			found = true
		}
		return nil
	})
	if err == nil && !found {
		return errs.E(errs.Invalid, "sort: no device has the channel %.60q; keepmq history list shows the channels", channel)
	}
	return err
}
