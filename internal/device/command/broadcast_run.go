package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxQueueing is how many broadcasts of an organisation may be waiting for Run, or in its hands.
const maxQueueing = 100

// StartBroadcast has Run queue a command for any number of devices. It refuses what Send would refuse for
// the first of them. Any other device that cannot get the command is given a failed one, which says why.
func (s *Service) StartBroadcast(ctx context.Context, a iam.Actor, org auth.OrgID, r Request) (Broadcast, error) {
	ctx, reach, err := s.cfg.Devices.Reach(ctx, a, org, rbac.CommandPublish, rbac.SomeDevices)
	if err != nil {
		return Broadcast{}, err
	}
	if err := r.complete(); err != nil {
		return Broadcast{}, err
	}
	if len(r.Devices) > 0 {
		return Broadcast{}, errs.E(errs.Invalid, "a broadcast takes a group, a type or a condition; send an ordinary command to named devices")
	}
	names, err := s.selectFirst(ctx, reach, r, 1)
	if err != nil {
		return Broadcast{}, outage.Wrap(err)
	}
	if _, err := s.prepare(ctx, reach, org, r, names[:1]); err != nil {
		return Broadcast{}, outage.Wrap(err)
	}
	b, err := s.newBroadcast(ctx, a, org, r, BroadcastQueueing)
	if err != nil {
		return Broadcast{}, outage.Wrap(err)
	}
	detail := map[string]any{"name": r.Name, "bytes": len(r.Payload), "devices": r.Selector().String()}
	if point, value, ok := (Command{Name: r.Name, Payload: r.Payload}).write(); ok {
		detail["point"], detail["value"] = point, value
	}
	defer s.queueing.Notify()
	return b, outage.Wrap(s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		queueing, err := store.Value[int](ctx, tx, `SELECT COUNT(*) FROM command_broadcast WHERE org = $1 AND state = 'queueing'`, org)
		if err != nil {
			return errs.While("count broadcasts", err)
		}
		if queueing >= maxQueueing {
			return errs.E(errs.Exhausted, "%d broadcasts are still being queued, which is the limit; wait, or cancel one", queueing)
		}
		if err := s.checkOrgQueue(ctx, tx, org, len(r.Payload), 1); err != nil {
			return err
		}
		if err := b.insert(ctx, tx); err != nil {
			return err
		}
		return a.Record(ctx, tx, org, "command.broadcast", b.ID, detail)
	}))
}

// queueBatches queues one batch for each organisation. Its broadcasts go one after the other, so that devices get them in order.
func (s *Service) queueBatches(ctx context.Context) error {
	const oldest = `(org, id) IN (SELECT org, MIN(id) FROM command_broadcast WHERE state = 'queueing' GROUP BY org)`
	all, err := readBroadcasts(store.ForAll(ctx), s.cfg.DB, oldest)
	for _, b := range all {
		ctx := iam.ForOrg(ctx, b.org)
		problem := s.queueBatch(ctx, b)
		if isRefusal(problem) || errs.CodeOf(problem) == errs.Invalid {
			problem = s.stopBroadcast(ctx, b, errs.Message(problem))
		}
		if problem != nil {
			err = errors.Join(err, fmt.Errorf("broadcast %s: %w", b.ID, problem))
			continue
		}
		s.queueing.Notify()
	}
	return err
}

func (s *Service) stopBroadcast(ctx context.Context, which Broadcast, reason string) error {
	return s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		b, err := readBroadcast(ctx, tx, which.org, which.ID)
		if err != nil || b.State != BroadcastQueueing {
			return err
		}
		b.State, b.Reason = BroadcastStopped, reason
		return b.update(ctx, tx)
	})
}

// queueBatch gives the next devices their commands, with the rights that the sender has now.
func (s *Service) queueBatch(ctx context.Context, b Broadcast) error {
	if !b.Created.After(s.cfg.Restored(b.org)) {
		return s.stopBroadcast(ctx, b, reasonRestored)
	}
	var from sender
	if err := json.Unmarshal([]byte(b.rights), &from); err != nil {
		return errs.While("read a broadcast's sender", err)
	}
	ctx, reach, err := s.cfg.Devices.Reach(ctx, from.actor(), b.org, rbac.CommandPublish, rbac.SomeDevices)
	if isRefusal(err) {
		return errs.E(errs.Denied, "its sender may no longer send commands")
	}
	if err != nil {
		return err
	}
	commands, batch, err := s.draftBatch(ctx, reach, b)
	if err != nil {
		return err
	}
	err = s.cfg.DB.Update(ctx, func(tx *store.Tx) error { // commit point, of the commands and the position together
		return s.storeBatch(ctx, tx, b, commands, batch)
	})
	for _, c := range commands { // a failed commit may have stored them too
		if err := s.queueOf(c.Job).WakeInTurn(ctx, c.Device); err != nil {
			return err
		}
	}
	return err
}

// draftBatch returns the commands for the devices after b's position.
func (s *Service) draftBatch(ctx context.Context, reach devices.Reach, b Broadcast) (commands []Command, batch devices.Batch, err error) {
	sealer, err := s.cfg.Ring.Sealer(ctx, b.org)
	if err != nil {
		return nil, batch, err
	}
	sealed, err := store.Value[[]byte](ctx, s.cfg.DB, `SELECT payload FROM command_broadcast WHERE org = $1 AND id = $2`, b.org, b.ID)
	if err != nil {
		return nil, batch, err
	}
	b.Request.Payload, err = sealer.Open(nil, sealed, sealedAs("payload", b.ID))
	if err != nil {
		return nil, batch, errs.While("open a broadcast's payload", err)
	}
	selection, err := s.selection(ctx, reach, b.Request)
	if err != nil {
		return nil, batch, err
	}
	typ, id, _ := strings.Cut(b.position, ":")
	batch, err = selection.Next(ctx, s.cfg.DB, records.DeviceName{Type: typ, ID: id}, s.batch)
	if err != nil {
		return nil, batch, err
	}
	commands, err = s.draft(ctx, reach, b.org, b.Request, batch.Devices, b.Created)
	return commands, batch, err
}

func (s *Service) storeBatch(ctx context.Context, tx *store.Tx, drafted Broadcast, commands []Command, batch devices.Batch) error {
	b, err := readBroadcast(ctx, tx, drafted.org, drafted.ID)
	if err != nil || b.State != BroadcastQueueing || b.position != drafted.position {
		return err
	}
	var stored []Command
	for _, c := range commands {
		exists, err := records.DeviceExists(ctx, tx, b.org, c.Device.Type, c.Device.ID)
		if err != nil {
			return err
		}
		if !exists {
			continue
		}
		last, full, err := s.queueEnd(ctx, tx, c.Device)
		if err != nil {
			return err
		}
		if full {
			c.refuse(deviceQueueFull(c.Device))
		}
		c.Broadcast, c.Sender = b.ID, b.Sender
		if err := insert(ctx, tx, c, last+1, []byte{}, ""); err != nil {
			return err
		}
		stored = append(stored, c)
	}
	b.position = batch.Cursor.Type + ":" + batch.Cursor.ID
	if batch.Done {
		b.State = BroadcastQueued
	}
	return b.admit(ctx, tx, stored)
}
