package command

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Belongings returns the handler that lists and ends the queued commands of a person who leaves. They count as one belonging.
// API keys need no handler: their commands stay with a key that is handed over, and a deleted key never returns.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.CommandReceive), List: listQueues, End: s.endQueue}
}

func listQueues(ctx context.Context, tx *store.Tx, org auth.OrgID, owners access.Owners) ([]access.Belonging, error) {
	var all []access.Belonging
	for owner := range owners {
		if owner.Kind != auth.Person {
			continue
		}
		ended, err := endedRights(owner)
		if err != nil {
			return nil, err
		}
		const q = `SELECT EXISTS (SELECT 1 FROM device_command WHERE org = $1 AND status = 'queued' AND sender = $2 AND broadcast = '')
			OR EXISTS (SELECT 1 FROM command_broadcast WHERE org = $1 AND sender = $2 AND rights <> $3
				AND (state = 'queueing' OR id IN (SELECT broadcast FROM command_count WHERE org = $1 AND status = 'queued' AND total > 0)))`
		waiting, err := store.Value[bool](ctx, tx, q, org, owner.String(), ended)
		if err != nil {
			return nil, errs.While("look for queued commands", err)
		}
		if waiting {
			all = append(all, access.Belonging{Kind: "queue", ID: "commands", Owner: owner, Ends: "their commands that still wait are cancelled"})
		}
	}
	return all, nil
}

func endedRights(sender auth.Principal) (string, error) {
	rights, err := json.Marshal(iam.StoredActor{Principal: sender}.Ended())
	return string(rights), err
}

// endQueue cancels a sender's single commands. The commands of broadcasts may be too many for one transaction,
// so the broadcasts lose their rights instead, and each command is cancelled when it is about to be sent.
func (s *Service) endQueue(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) error {
	rows, err := s.readRows(ctx, tx, `org = $1 AND status = 'queued' AND sender = $2 AND broadcast = ''`, e.Org, b.Owner.String())
	if err != nil {
		return err
	}
	for _, r := range rows {
		if r.Status == Queued { // otherwise it has expired, which is stored now
			r.Status, r.Reason = Cancelled, reasonRevoked
		}
		if err := s.updateRow(ctx, tx, &r); err != nil {
			return err
		}
		tx.OnCommit(func() { s.withdraw(r.Command) })
	}
	ended, err := endedRights(b.Owner)
	if err != nil {
		return err
	}
	return store.Exec(ctx, tx, `UPDATE command_broadcast SET rights = $3 WHERE org = $1 AND sender = $2`, e.Org, b.Owner.String(), ended)
}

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
