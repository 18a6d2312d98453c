package command

import (
	"context"
	"encoding/json"
	"strconv"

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
	walkBatch     = 500 // devices or commands of one step in the background
)

// enqueue stores commands of one organisation in one transaction, with their audit records. b is zero for named devices.
func (s *Service) enqueue(ctx context.Context, a iam.Actor, reach devices.Reach, b Broadcast, commands []Command) error {
	org := commands[0].Device.Org
	sealer, err := s.cfg.Ring.Sealer(ctx, org)
	if err != nil {
		return err
	}
	rights, err := json.Marshal(a.Stored())
	if err != nil {
		return errs.While("encode the sender", err)
	}
	return s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		for i := range commands {
			c := &commands[i]
			c.Sender, c.Broadcast = a.Principal.String(), b.ID
			if _, err := reach.Device(ctx, tx, c.Device.Type, c.Device.ID); err != nil {
				return err
			}
			// The audit record comes first, because it serialises concurrent writers. The sequence numbers and the limits depend on that.
			if err := c.audit(ctx, tx, a); err != nil {
				return err
			}
			if err := s.append(ctx, tx, *c, sealer, string(rights)); err != nil {
				return err
			}
		}
		if err := joinBroadcast(ctx, tx, b, commands); err != nil {
			return err
		}
		return s.checkOrgQueue(ctx, tx, org, len(commands[0].Payload), 0)
	})
}

func (c Command) audit(ctx context.Context, tx *store.Tx, a iam.Actor) error {
	detail := map[string]any{"command": c.ID, "name": c.Name, "bytes": len(c.Payload), "expires": c.Expires}
	if point, value, ok := c.write(); ok {
		detail["point"], detail["value"] = point, value
	}
	return a.Record(ctx, tx, c.Device.Org, "command.send", c.Device.Type+":"+c.Device.ID, detail)
}

// joinBroadcast adds commands to a broadcast, if there is one, and stores its state and reason. The first of them create it.
func joinBroadcast(ctx context.Context, tx *store.Tx, b Broadcast, commands []Command) error {
	if b.ID == "" {
		return nil
	}
	if err := b.insert(ctx, tx); err != nil {
		return err
	}
	stored, err := readBroadcast(ctx, tx, b.org, b.ID)
	if err != nil {
		return err
	}
	stored.Reason = ""
	if stored.State != BroadcastCancelled {
		stored.State, stored.Reason = b.State, b.Reason
	}
	return stored.addCommands(ctx, tx, commands)
}

// append puts a command at the end of its device's queue.
func (s *Service) append(ctx context.Context, tx *store.Tx, c Command, sealer *keyring.Sealer, rights string) error {
	last, full, err := s.queueEnd(ctx, tx, c.Device)
	switch {
	case err != nil:
		return err
	case full:
		return deviceQueueFull(c.Device)
	case c.Broadcast != "":
		return insert(ctx, tx, c, last+1, []byte{}, "")
	}
	return insert(ctx, tx, c, last+1, sealer.Seal(nil, c.Payload, sealedAs("payload", c.ID)), rights)
}

// queueEnd returns the number of a device's last command, and whether its queue is full.
func (s *Service) queueEnd(ctx context.Context, tx *store.Tx, d downlink.Device) (last int64, full bool, err error) {
	const latest = `SELECT COALESCE(MAX(seq), 0) FROM device_command WHERE org = $1 AND type = $2 AND device = $3`
	last, err = store.Value[int64](ctx, tx, latest, d.Org, d.Type, d.ID)
	if err != nil {
		return 0, false, errs.While("find a device's last command", err)
	}
	full, err = s.isFull(ctx, tx, d, last)
	return last, full, err
}

// isFull reports whether a device's queue is full, given the number of its last command.
func (s *Service) isFull(ctx context.Context, tx *store.Tx, d downlink.Device, last int64) (bool, error) {
	if last < maxDeviceQueue {
		return false, nil
	}
	const count = `SELECT COUNT(*) FROM device_command WHERE` + isWaiting + `AND type = $4 AND device = $5`
	waiting, err := store.Value[int](ctx, tx, count, s.waitingArgs(d.Org, d.Type, d.ID)...)
	return waiting >= maxDeviceQueue, errs.While("count a device's commands", err)
}

// insert stores a command, and deletes its device's oldest ones.
func insert(ctx context.Context, tx *store.Tx, c Command, seq int64, sealed []byte, rights string) error {
	d := c.Device
	tx.AnnounceDevice(string(d.Org), d.Type, d.ID)
	if seq > maxDeviceHistory {
		const trim = `DELETE FROM device_command WHERE org = $1 AND type = $2 AND device = $3 AND seq <= $4 AND status <> 'queued'`
		if _, err := tx.ExecContext(ctx, trim, d.Org, d.Type, d.ID, seq-maxDeviceHistory); err != nil {
			return errs.While("delete a device's oldest commands", err)
		}
	}
	jobVersion := 0
	if c.Job {
		jobVersion = 1
	}
	const q = `INSERT INTO device_command (org, id, type, device, seq, name, format, sender, rights, can_reply, sends, size,
			created_at, expires_at, delivered_at, updated_at, payload, job_version, status, reason, broadcast, id_field)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, 0, $11, $12, $13, 0, $12, $14, $15, $16, $17, $18, $19)`
	_, err := tx.ExecContext(ctx, q, d.Org, c.ID, d.Type, d.ID, seq, c.Name, c.Format, c.Sender, rights, c.CanReply, len(sealed),
		c.Created.UnixMicro(), c.Expires.UnixMicro(), sealed, jobVersion, string(c.Status), c.Reason, c.Broadcast, c.idField)
	return errs.While("insert command", err)
}

func deviceQueueFull(d downlink.Device) error {
	return errs.E(errs.Exhausted, "device %s:%s has %d commands queued, which is the limit; cancel some, or wait for it", d.Type, d.ID, maxDeviceQueue)
}

// checkOrgQueue checks that an organisation's queued large payloads stay within their limit, with copies of a new payload added.
// Small payloads are bounded by the queues of the devices.
func (s *Service) checkOrgQueue(ctx context.Context, tx *store.Tx, org auth.OrgID, payloadSize, copies int) error {
	sealedSize := payloadSize + keyring.Overhead
	if sealedSize <= smallPayload {
		return nil
	}
	q := `SELECT COALESCE(SUM(size), 0) FROM device_command WHERE` + isWaiting + `AND size > ` + strconv.Itoa(smallPayload)
	size, err := store.Value[int](ctx, tx, q, s.waitingArgs(org)...)
	if err != nil {
		return errs.While("count queued commands", err)
	}
	size += copies * sealedSize
	if size > maxOrgBytes {
		return errs.E(errs.Exhausted, "an organisation may have %d MiB of large payloads queued, and this would make %d MiB; "+
			"cancel some, or send to a group or type, whose devices share one", maxOrgBytes>>20, size>>20)
	}
	return nil
}

// checkRoom checks that the queues have room for all commands, before the first is stored.
func (s *Service) checkRoom(ctx context.Context, org auth.OrgID, r Request, commands []Command) error {
	return s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		for _, c := range commands {
			_, full, err := s.queueEnd(ctx, tx, c.Device)
			if err != nil {
				return err
			}
			if full {
				return deviceQueueFull(c.Device)
			}
		}
		return s.checkOrgQueue(ctx, tx, org, len(r.Payload), max(len(r.Devices), 1))
	})
}

func deviceFields(d *downlink.Device) []any { return []any{&d.Org, &d.Type, &d.ID} }
