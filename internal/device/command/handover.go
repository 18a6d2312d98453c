package command

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const reasonHandedOver = "the device was handed over to another customer"

// handOver is a devices.HandoverHook. It cancels the commands that still wait, which were meant for the former customer's device.
func (s *Service) handOver(ctx context.Context, tx *store.Tx, org auth.OrgID, h records.Handover) (string, error) {
	d := records.SplitName(h.Source)
	rows, err := s.readRows(ctx, tx, `org = $1 AND type = $2 AND device = $3 AND status = 'queued'`, org, d.Type, d.ID)
	if err != nil {
		return "", err
	}
	cancelled := 0
	for _, r := range rows {
		if r.Status == Queued { // otherwise it has expired, which is stored now
			r.Status, r.Reason = Cancelled, reasonHandedOver
			cancelled++
		}
		if err := s.updateRow(ctx, tx, &r); err != nil {
			return "", err
		}
		tx.OnCommit(func() { s.withdraw(r.Command) })
	}
	if cancelled == 0 {
		return "", nil
	}
	return fmt.Sprintf("Its queued commands are cancelled (%d).", cancelled), nil
}

// mayReadCommand is like mayReach, but also hides a command from before the device was handed over to the caller.
func (s *Service) mayReadCommand(ctx context.Context, a iam.Actor, c Command, p rbac.Permission) error {
	ctx, reach, err := s.cfg.Devices.Reach(ctx, a, c.Device.Org, p, rbac.SomeDevices)
	if err != nil {
		return err
	}
	return outage.Wrap(s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		since, err := reach.DeviceSince(ctx, tx, c.Device.Type, c.Device.ID)
		if err == nil && c.Created.Before(since) {
			return noCommand(c.ID)
		}
		return err
	}))
}
