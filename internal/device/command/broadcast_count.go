package command

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A tally collects the changes that one transaction makes to the counts of broadcasts.
type tally map[counter]int

type counter struct {
	org       auth.OrgID
	broadcast string
	status    Status
	canReply  bool
}

func (c Command) counter() counter { return counter{c.Device.Org, c.Broadcast, c.Status, c.CanReply} }

// move subtracts r from the count of its stored status, and adds it to the count of its present status.
func (t tally) move(r *row) {
	t[r.stored]--
	r.stored = r.counter()
	t[r.stored]++
}

func (t tally) save(ctx context.Context, tx *store.Tx) error {
	const q = `INSERT INTO command_count (org, broadcast, status, can_reply, total) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (org, broadcast, status, can_reply) DO UPDATE SET total = command_count.total + excluded.total`
	for c, n := range t {
		if n == 0 || c.broadcast == "" {
			continue
		}
		if err := store.Exec(ctx, tx, q, c.org, c.broadcast, string(c.status), c.canReply, n); err != nil {
			return errs.While("count a broadcast's commands", err)
		}
	}
	return nil
}

// count fills in the counts of b. Like readRows, it includes the expiries and cancellations that are not stored yet.
func (s *Service) count(ctx context.Context, b *Broadcast) error {
	type total struct {
		status   Status
		canReply bool
		n        int
	}
	const q = `SELECT status, can_reply, total FROM command_count WHERE org = $1 AND broadcast = $2 AND total <> 0`
	totals, err := store.Collect(ctx, s.cfg.DB, func(t *total) []any { return []any{&t.status, &t.canReply, &t.n} }, q, b.org, b.ID)
	b.Counts, b.AwaitingReply = map[Status]int{}, map[Status]int{}
	for _, t := range totals {
		r := row{Command: Command{Status: t.status, Created: b.Created, Expires: b.Expires}, cancelled: b.cancelled}
		r.Device.Org = b.org
		s.anticipateEnd(&r)
		b.Counts[r.Status] += t.n
		b.Total += t.n
		if t.canReply && (r.Status == Sent || r.Status == Delivered) {
			b.AwaitingReply[r.Status] += t.n
		}
	}
	return errs.While("read a broadcast's counts", err)
}

// addCommands counts commands that were just inserted, and stores b.
func (b Broadcast) addCommands(ctx context.Context, tx *store.Tx, commands []Command) error {
	counts := tally{}
	for _, c := range commands {
		if b.firstID == "" {
			b.firstID = c.ID
			const charge = `UPDATE device_command SET size = ` + sharedSize + ` WHERE org = $1 AND id = $2`
			if err := store.Exec(ctx, tx, charge, b.org, c.ID); err != nil {
				return errs.While("count a broadcast's payload", err)
			}
		}
		counts[c.counter()]++
		b.firstID, b.lastID = min(b.firstID, c.ID), max(b.lastID, c.ID)
		if c.Expires.After(b.Expires) {
			b.Expires = c.Expires
		}
	}
	if err := counts.save(ctx, tx); err != nil {
		return err
	}
	return b.update(ctx, tx)
}

// A dependent counts the queued commands of a deleted device as cancelled.
type dependent struct{ *Service }

// DeletingDevice implements devices.Dependent.
func (s dependent) DeletingDevice(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName) error {
	rows, err := s.readRows(ctx, tx, `org = $1 AND type = $2 AND device = $3 AND status = 'queued' AND broadcast <> ''`, org, d.Type, d.ID)
	if err != nil {
		return err
	}
	counts := tally{}
	for _, r := range rows {
		if r.Status == Queued {
			r.Status = Cancelled
		}
		counts.move(&r)
	}
	return counts.save(ctx, tx)
}

// ChangingGroup implements devices.Dependent. A device keeps the commands that it has.
func (dependent) ChangingGroup(context.Context, *store.Tx, auth.OrgID, string, []records.DeviceName, []records.DeviceName) error {
	return nil
}
