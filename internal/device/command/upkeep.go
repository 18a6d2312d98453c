package command

import (
	"context"
	"database/sql"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// How much is kept of the commands that are no longer queued. The audit log has them all.
const (
	keptDays         = 30
	maxDeviceHistory = 1000
	maxOrgHistory    = 100_000
	maxHistoryBytes  = 256 << 20
)

const (
	sweepInterval = 5 * time.Minute
	deleteBatch   = 1000
)

// Run resumes the queues, and tidies the store until ctx ends.
func (s *Service) Run(ctx context.Context) {
	background.UntilDone(ctx, s.cfg.Log, background.Job{
		Do:      s.resume,
		Retry:   sleep.Backoff{Min: time.Second, Max: time.Minute},
		Failure: "cannot read the queued commands; trying again",
		Warn:    true,
	})
	background.Run(ctx, s.cfg.Log, background.Job{
		Do:      s.sweep,
		Next:    background.After(sweepInterval),
		Failure: "cannot delete old commands; trying again later",
		Warn:    true,
	})
}

// resume wakes the queue of every device that has commands.
func (s *Service) resume(ctx context.Context) error {
	ctx = store.ForAll(ctx)
	type waiter struct {
		downlink.Device
		job bool
	}
	const q = `SELECT DISTINCT org, type, device, job_version > 0 FROM device_command WHERE status = 'queued'`
	waiting, err := store.Collect(ctx, s.cfg.DB, func(w *waiter) []any { return append(deviceFields(&w.Device), &w.job) }, q)
	for _, w := range waiting {
		s.wake(w.Device, w.job)
	}
	return err
}

// sweep stores the ends of commands that can no longer be sent, and deletes the oldest.
func (s *Service) sweep(ctx context.Context) error {
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), s.cfg.DB, `SELECT DISTINCT org FROM device_command`)
	if err != nil {
		return err
	}
	for _, org := range orgs {
		ctx := iam.ForOrg(ctx, org)
		if err := s.endOverdue(ctx, org); err != nil {
			return err
		}
		if err := s.prune(ctx, org); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) endOverdue(ctx context.Context, org auth.OrgID) error {
	const overdue = ` WHERE org = $1 AND (status = 'queued' AND (expires_at <= $2 OR created_at <= $3)
		OR status = 'delivered' AND job_version > 0 AND (reply_due BETWEEN 1 AND $2 OR created_at <= $3))`
	count, err := store.Value[int](ctx, s.cfg.DB, `SELECT COUNT(*) FROM device_command`+overdue, s.waitingArgs(org)...)
	if err != nil || count == 0 {
		return errs.While("count expired commands", err)
	}
	return s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		const q = `UPDATE device_command SET
			status = CASE WHEN created_at <= $3 THEN 'cancelled' ELSE 'expired' END,
			reason = CASE WHEN created_at <= $3 THEN $4 ELSE reason END,
			updated_at = CASE WHEN created_at <= $3 THEN $3 WHEN status = 'queued' THEN expires_at ELSE reply_due END` + overdue
		_, err := tx.ExecContext(ctx, q, s.waitingArgs(org, reasonRestored)...)
		return errs.While("end expired commands", err)
	})
}

// prune deletes the ended commands that are too old or too many.
func (s *Service) prune(ctx context.Context, org auth.OrgID) error {
	oldest := s.now().AddDate(0, 0, -keptDays).UnixMicro()
	var newestToDelete string
	var excess int
	err := s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		newestToDelete, excess = "", 0
		var count, total int64
		return store.Each(ctx, tx, func(rows *sql.Rows) error {
			var id string
			var size, created int64
			if err := rows.Scan(&id, &size, &created); err != nil {
				return err
			}
			count++
			total += size
			if excess == 0 && (created < oldest || count > maxOrgHistory || total > maxHistoryBytes) {
				newestToDelete = id
			}
			if newestToDelete != "" {
				excess++
			}
			return nil
		}, `SELECT id, size, created_at FROM device_command WHERE org = $1 AND status <> 'queued' ORDER BY id DESC`, org)
	})
	for ; err == nil && excess > 0; excess -= deleteBatch {
		err = s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
			const q = `DELETE FROM device_command WHERE org = $1 AND id IN
				(SELECT id FROM device_command WHERE org = $1 AND id <= $2 AND status <> 'queued' LIMIT $3)`
			return store.Exec(ctx, tx, q, org, newestToDelete, deleteBatch)
		})
	}
	return errs.While("delete old commands", err)
}
