package command

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// One transaction stores at most this much, because other changes, such as a revocation, wait for it.
const (
	maxBatch      = 200
	maxBatchBytes = 1 << 20
)

// enqueue stores commands of one organisation in one transaction, with their audit records.
func (s *Service) enqueue(ctx context.Context, a iam.Actor, reach devices.Reach, commands []Command) error {
	org := commands[0].Device.Org
	sealer, err := s.cfg.Ring.Sealer(ctx, org)
	if err != nil {
		return err
	}
	rights, err := json.Marshal(senderOf(a))
	if err != nil {
		return errs.While("encode the sender", err)
	}
	return s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		for i := range commands {
			c := &commands[i]
			c.Sender = a.Principal.String()
			if _, err := reach.Device(ctx, tx, c.Device.Type, c.Device.ID); err != nil {
				return err
			}
			// The record comes first: it orders concurrent writers, which the sequence and the limits need.
			detail := map[string]any{"command": c.ID, "name": c.Name, "bytes": len(c.Payload), "expires": c.Expires}
			if point, value, ok := c.write(); ok {
				detail["point"], detail["value"] = point, value
			}
			if err := a.Record(ctx, tx, org, "command.send", c.Device.Type+":"+c.Device.ID, detail); err != nil {
				return err
			}
			if err := s.insert(ctx, tx, *c, sealer, string(rights)); err != nil {
				return err
			}
		}
		return s.checkOrgQueue(ctx, tx, org, nil)
	})
}

// insert puts a command at the end of its device's queue.
func (s *Service) insert(ctx context.Context, tx *store.Tx, c Command, sealer *keyring.Sealer, rights string) error {
	d := c.Device
	var last, waiting int64
	const count = `SELECT COALESCE(MAX(seq), 0), COUNT(CASE WHEN ` + isWaiting + ` THEN 1 END)
		FROM device_command WHERE org = $1 AND type = $4 AND device = $5`
	if err := tx.QueryRowContext(ctx, count, s.waitingArgs(d.Org, d.Type, d.ID)...).Scan(&last, &waiting); err != nil {
		return errs.While("count a device's commands", err)
	}
	if waiting >= maxDeviceQueue {
		return deviceQueueFull(d)
	}
	const trim = `DELETE FROM device_command WHERE org = $1 AND type = $2 AND device = $3 AND seq <= $4 AND status <> 'queued'`
	if _, err := tx.ExecContext(ctx, trim, d.Org, d.Type, d.ID, last+1-maxDeviceHistory); err != nil {
		return errs.While("delete a device's oldest commands", err)
	}
	sealed := sealer.Seal(nil, c.Payload, sealedAs("payload", c.ID))
	jobVersion := 0
	if c.Job {
		jobVersion = 1
	}
	const q = `INSERT INTO device_command (org, id, type, device, seq, name, format, status, reason, sender, rights, can_reply, sends, size,
			created_at, expires_at, delivered_at, updated_at, payload, job_version)
		VALUES ($1, $2, $3, $4, $5, $6, $7, 'queued', '', $8, $9, $10, 0, $11, $12, $13, 0, $12, $14, $15)`
	_, err := tx.ExecContext(ctx, q, d.Org, c.ID, d.Type, d.ID, last+1, c.Name, c.Format, c.Sender, rights, c.CanReply, len(sealed),
		c.Created.UnixMicro(), c.Expires.UnixMicro(), sealed, jobVersion)
	return errs.While("insert command", err)
}

func deviceQueueFull(d downlink.Device) error {
	return errs.E(errs.Exhausted, "device %s:%s has %d commands queued, which is the limit; cancel some, or wait for it", d.Type, d.ID, maxDeviceQueue)
}

// checkOrgQueue checks that the queued commands of an organisation and some more are within its limits.
func (s *Service) checkOrgQueue(ctx context.Context, tx *store.Tx, org auth.OrgID, more []Command) error {
	var count, size int
	const q = `SELECT COUNT(*), COALESCE(SUM(size), 0) FROM device_command WHERE` + isWaiting
	if err := tx.QueryRowContext(ctx, q, s.waitingArgs(org)...).Scan(&count, &size); err != nil {
		return errs.While("count queued commands", err)
	}
	for _, c := range more {
		count++
		size += len(c.Payload) + keyring.Overhead
	}
	if count > maxOrgQueue || size > maxOrgBytes {
		return errs.E(errs.Exhausted, "an organisation may have %d commands with %d MiB queued, and this would make %d with %d MiB; "+
			"cancel some, or let them expire sooner", maxOrgQueue, maxOrgBytes>>20, count, size>>20)
	}
	return nil
}

// checkRoom checks that the queues have room for all commands, before the first is stored.
func (s *Service) checkRoom(ctx context.Context, org auth.OrgID, commands []Command) error {
	return s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		const q = `SELECT org, type, device FROM device_command WHERE` + isWaiting + `GROUP BY org, type, device HAVING COUNT(*) >= $4`
		full, err := store.Collect(ctx, tx, deviceFields, q, s.waitingArgs(org, maxDeviceQueue)...)
		if err != nil {
			return errs.While("find full queues", err)
		}
		for _, c := range commands {
			if slices.Contains(full, c.Device) {
				return deviceQueueFull(c.Device)
			}
		}
		return s.checkOrgQueue(ctx, tx, org, commands)
	})
}

func deviceFields(d *downlink.Device) []any { return []any{&d.Org, &d.Type, &d.ID} }
