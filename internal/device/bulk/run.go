package bulk

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	atOnce       = 100  // devices of one job before it is the next one's turn
	groupAtOnce  = 1000 // the same, for a job that adds them to a group
	deleteAtOnce = 25   // the same, for one that deletes them, each with up to a thousand commands
	retry        = 5 * time.Second
	lookAt       = time.Minute
)

// Run does the jobs, until ctx ends. What is left then is done after the next start.
func (s *Service) Run(ctx context.Context) {
	background.Run(ctx, s.Log, background.Job{
		Do:      s.work,
		AtStart: true,
		Next:    background.After(lookAt),
		Wake:    s.wake,
		Retry:   background.RetryAfter(retry),
		Failure: "a device job is stuck; retrying",
	})
}

// work does all jobs that there are, some devices of each in turn.
func (s *Service) work(ctx context.Context) error {
	for ctx.Err() == nil {
		const running = `SELECT org, id FROM device_job WHERE state = 'running' AND org NOT IN (` + records.RestoringOrgs + `) ORDER BY id`
		all, err := store.Collect(store.ForAll(ctx), s.DB, func(j *Job) []any { return []any{&j.Org, &j.ID} }, running)
		if err != nil || len(all) == 0 {
			return err
		}
		var late error // one that cannot go on now does not hold up the others
		for _, j := range all {
			if err := s.resume(ctx, j.Org, j.ID); err != nil {
				late = errors.Join(late, fmt.Errorf("job %s: %w", j.ID, err))
			}
		}
		if late != nil {
			return late
		}
	}
	return nil
}

// resume reads a job and goes on with it. Each job is read alone, so that an organisation's damaged key holds up only its own.
func (s *Service) resume(ctx context.Context, org auth.OrgID, id string) error {
	j, err := store.Read(store.ForOrg(ctx, string(org)), s.DB, func(tx *store.Tx) (Job, error) { return readJob(ctx, tx, org, id) })
	if err != nil || j.State != Running {
		return err
	}
	return s.some(ctx, j)
}

// some does what j asks with its next devices, and notes how far that came.
func (s *Service) some(ctx context.Context, j Job) error {
	b, err := s.nextBatch(ctx, j)
	if err != nil {
		if temporary(err) {
			return err
		}
		j.State, j.Problem = Stopped, errs.Message(err)
		return s.note(ctx, j, 0, nil)
	}
	failures, err := s.do(countingDeletions(ctx, j), j, b.devices)
	if err != nil {
		return err
	}
	// Commit point: after a crash before it, these devices come again.
	j.position = b.position
	j.newer += b.newer
	if j.position == "" {
		j.State = Done
		j.Problem = j.baseline.Shortfall(j.Done + j.Failed + int64(len(b.devices)))
		if j.Problem != "" {
			j.State = Stopped
		}
	}
	return s.note(ctx, j, len(b.devices)+len(b.refused), append(failures, b.refused...))
}

// countingDeletions has each deletion counted in its own transaction, since a filter does not find the device again
// after a crash. note then replaces that count.
func countingDeletions(ctx context.Context, j Job) context.Context {
	if j.Action.Do != Delete && j.Action.Do != Erase || len(j.Devices) > 0 {
		return ctx
	}
	return audit.Along(ctx, j.by.Principal, func(tx *store.Tx, e audit.Event) error {
		if e.Action != "device.delete" {
			return nil
		}
		return store.Exec(ctx, tx, `UPDATE device_job SET done = done + 1 WHERE org = $1 AND id = $2`, j.Org, j.ID)
	})
}

// temporary reports whether something may work a little later.
func temporary(err error) bool {
	c := errs.CodeOf(err)
	return c == errs.Unavailable || c == errs.Internal
}

// nextFound is next for the devices that are named, or that Find finds.
func (s *Service) nextFound(ctx context.Context, j Job) ([]records.DeviceName, string, error) {
	if len(j.Devices) > 0 {
		after, err := position(j.position)
		if err != nil {
			return nil, "", err
		}
		rest := j.Devices
		for len(rest) > 0 && compare(rest[0], after) <= 0 {
			rest = rest[1:]
		}
		names, next := cut(rest, j.Action.batchSize())
		return names, next, nil
	}
	rows, next, err := s.Find(ctx, j.by, j.Org, j.Filter, iam.Page{Limit: j.Action.batchSize(), After: j.position})
	names := make([]records.DeviceName, len(rows))
	for i, r := range rows {
		names[i] = records.DeviceName{Type: r.Type, ID: r.ID}
	}
	return names, next, err
}

// note writes how far j has come. One that was cancelled meanwhile stays so.
func (s *Service) note(ctx context.Context, j Job, looked int, failures []Failure) error {
	return s.DB.Update(store.ForOrg(ctx, string(j.Org)), func(tx *store.Tx) error {
		var ended int64
		if j.State != Running {
			ended = s.Now().UnixMicro()
		}
		const q = `UPDATE device_job SET position = $3, done = $4, failed = failed + $5,
			state = CASE WHEN state = 'running' THEN $6 ELSE state END, problem = $7, ended_at = CASE WHEN state = 'running' THEN $8 ELSE ended_at END
			WHERE org = $1 AND id = $2`
		if _, err := tx.ExecContext(ctx, q, j.Org, j.ID, j.position, j.Done+int64(looked-len(failures)), len(failures), j.State, j.Problem, ended); err != nil {
			return fmt.Errorf("note progress: %w", err)
		}
		if err := storeNewer(ctx, tx, j); err != nil {
			return err
		}
		for i, f := range failures {
			if j.Failed+int64(i) >= maxFailures {
				break
			}
			const q = `INSERT INTO device_job_failure (org, job, type, device, message) VALUES ($1, $2, $3, $4, $5) ON CONFLICT (org, job, type, device) DO NOTHING`
			if _, err := tx.ExecContext(ctx, q, j.Org, j.ID, f.Device.Type, f.Device.ID, f.Message); err != nil {
				return fmt.Errorf("note failure: %w", err)
			}
		}
		return nil
	})
}
