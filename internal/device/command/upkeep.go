package command

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// How much is kept of the commands that are no longer queued.
const (
	keptDays         = 30
	maxDeviceHistory = 1000
	maxOrgHistory    = 100_000
	maxHistoryBytes  = 256 << 20
	// Each device of the organisation raises the last two limits by this much.
	historyPerDevice      = 5
	historyBytesPerDevice = 1 << 10
)

const (
	sweepInterval = 5 * time.Minute
	afterAllIDs   = "z"
)

// Run resumes the queues, queues broadcasts and tidies the store until ctx ends.
func (s *Service) Run(ctx context.Context) {
	retry := sleep.Backoff{Min: time.Second, Max: time.Minute}
	// Sweeping a large store takes at most a twentieth of the time.
	nextSweep := func(last background.Result) time.Duration { return max(sweepInterval, 20*last.Took) }
	var running sync.WaitGroup
	defer running.Wait()
	for _, job := range []background.Job{
		{Do: s.queueBatches, AtStart: true, Every: time.Minute, Wake: s.queueing, Retry: retry, Failure: "cannot queue a broadcast; trying again"},
		{Do: s.endCancelled, Wake: s.cancellation, Failure: "cannot store the end of cancelled commands; trying again later", Warn: true},
		{Do: s.jobs.wakeDue, Every: time.Second},
		{Do: s.sweep, Next: nextSweep, Failure: "cannot delete old commands; trying again later", Warn: true},
	} {
		running.Go(func() { background.Run(ctx, s.cfg.Log, job) })
	}
	background.UntilDone(ctx, s.cfg.Log, background.Job{
		Do:      s.resume,
		Retry:   retry,
		Failure: "cannot read the queued commands; trying again",
		Warn:    true,
	})
}

// orgsWithCommands skips through the index, from each organisation to the next.
func (s *Service) orgsWithCommands(ctx context.Context) (all []auth.OrgID, _ error) {
	var last auth.OrgID
	for {
		const q = `SELECT org FROM device_command WHERE org > $1 ORDER BY org LIMIT 1`
		next, err := store.Column[auth.OrgID](store.ForAll(ctx), s.cfg.DB, q, last)
		if err != nil || len(next) == 0 {
			return all, err
		}
		last = next[0]
		all = append(all, last)
	}
}

// resume wakes the queue of every device that has commands, the latest first. Organisations take turns.
func (s *Service) resume(ctx context.Context) error {
	orgs, err := s.orgsWithCommands(ctx)
	if err != nil {
		return err
	}
	before := map[auth.OrgID]string{}
	fields := func(c *Command) []any { return append(deviceFields(&c.Device), &c.ID, &c.Job) }
	const q = `SELECT org, type, device, id, job_version > 0 FROM device_command
		WHERE org = $1 AND status = 'queued' AND id < $2 ORDER BY id DESC LIMIT $3`
	for ; len(orgs) > 0; orgs = orgs[1:] {
		org := orgs[0]
		waiting, err := store.Collect(iam.ForOrg(ctx, org), s.cfg.DB, fields, q, org, cmp.Or(before[org], afterAllIDs), s.batch)
		if err != nil {
			return err
		}
		for _, c := range waiting {
			if err := s.queueOf(c.Job).WakeInTurn(ctx, c.Device); err != nil {
				return err
			}
			before[org] = c.ID
		}
		if len(waiting) == s.batch {
			orgs = append(orgs, org)
		}
	}
	return nil
}

// sweep stores the final status of commands that can no longer be sent, and deletes the oldest.
func (s *Service) sweep(ctx context.Context) error {
	orgs, err := s.orgsWithCommands(ctx)
	if err != nil {
		return err
	}
	for _, org := range orgs {
		ctx := iam.ForOrg(ctx, org)
		if err := s.endOverdue(ctx, org); err != nil {
			return err
		}
		if err := s.prune(ctx, org); err != nil {
			return errs.While("delete old commands", err)
		}
	}
	return errs.While("delete old broadcasts", s.pruneBroadcasts(ctx))
}

// endCancelled is endOverdue for the organisations that have just cancelled a broadcast.
func (s *Service) endCancelled(ctx context.Context) (err error) {
	for key := range s.cancelledIn.Range {
		s.cancelledIn.Delete(key)
		org, _ := key.(auth.OrgID)
		err = errors.Join(err, s.endOverdue(iam.ForOrg(ctx, org), org))
	}
	return err
}

// endOverdue stores the statuses that anticipateEnd computes, a batch at a time.
func (s *Service) endOverdue(ctx context.Context, org auth.OrgID) error {
	const q = `SELECT id FROM device_command WHERE org = $1 AND status = $4 AND id > $5 AND ` + statusNow + ` <> status ORDER BY id LIMIT $6`
	for _, status := range []Status{Queued, Delivered} {
		after := ""
		for {
			ids, err := store.Column[string](ctx, s.cfg.DB, q, s.waitingArgs(org, string(status), after, maxBatch)...)
			if err != nil {
				return errs.While("find ended commands", err)
			}
			if len(ids) == 0 {
				break
			}
			if err := s.storeEnds(ctx, org, ids); err != nil {
				return errs.While("end commands", err)
			}
			after = ids[len(ids)-1]
		}
	}
	return nil
}

func (s *Service) storeEnds(ctx context.Context, org auth.OrgID, ids []string) error {
	var rows []row
	q := iam.Statement{Args: []any{org}}
	chosen := `org = $1 AND ` + q.In("id", ids)
	err := s.cfg.DB.Update(ctx, func(tx *store.Tx) (err error) {
		rows, err = s.readRows(ctx, tx, chosen, q.Args...)
		if err != nil {
			return err
		}
		counts := tally{}
		for _, r := range rows {
			counts.move(&r)
			tx.AnnounceDevice(string(r.Device.Org), r.Device.Type, r.Device.ID)
			const end = `UPDATE device_command SET status = $3, reason = $4, updated_at = $5 WHERE org = $1 AND id = $2`
			if err := store.Exec(ctx, tx, end, org, r.ID, string(r.Status), r.Reason, r.Updated.UnixMicro()); err != nil {
				return err
			}
		}
		return counts.save(ctx, tx)
	})
	if err != nil {
		return err
	}
	for _, r := range rows {
		if r.Broadcast == "" {
			continue
		}
		if err := s.queueOf(r.Job).WakeInTurn(ctx, r.Device); err != nil {
			return err
		}
		if r.Status == Cancelled {
			s.withdraw(r.Command)
		}
	}
	return nil
}

// newestToDelete returns the id of the newest ended command that is too old or beyond the limits, or "".
func (s *Service) newestToDelete(ctx context.Context, org auth.OrgID) (string, error) {
	fleet, err := store.Value[int64](ctx, s.cfg.DB, `SELECT COUNT(*)`+records.FromDevices, org)
	if err != nil {
		return "", err
	}
	room, bytes := maxOrgHistory+fleet*historyPerDevice, maxHistoryBytes+fleet*historyBytesPerDevice
	oldest := s.now().AddDate(0, 0, -keptDays).UnixMicro()
	type ended struct {
		id            string
		size, created int64
	}
	const q = `SELECT id, size, created_at FROM device_command WHERE org = $1 AND id < $2 AND status <> 'queued' ORDER BY id DESC LIMIT $3`
	before := afterAllIDs
	for {
		some, err := store.Collect(ctx, s.cfg.DB, func(e *ended) []any { return []any{&e.id, &e.size, &e.created} }, q, org, before, s.batch)
		if err != nil || len(some) == 0 {
			return "", err
		}
		for _, e := range some {
			room--
			bytes -= e.size
			if e.created < oldest || room < 0 || bytes < 0 {
				return e.id, nil
			}
			before = e.id
		}
	}
}

// prune deletes the ended commands that are too old or too many.
func (s *Service) prune(ctx context.Context, org auth.OrgID) error {
	newest, err := s.newestToDelete(ctx, org)
	if err != nil || newest == "" {
		return err
	}
	for {
		const find = `SELECT id FROM device_command WHERE org = $1 AND id <= $2 AND status <> 'queued' ORDER BY id DESC LIMIT $3`
		ids, err := store.Column[string](ctx, s.cfg.DB, find, org, newest, maxBatch)
		if err != nil || len(ids) == 0 {
			return err
		}
		q := iam.Statement{Args: []any{org}}
		query := `DELETE FROM device_command WHERE org = $1 AND ` + q.In("id", ids)
		if err := s.cfg.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, query, q.Args...) }); err != nil {
			return err
		}
		newest = ids[len(ids)-1]
	}
}

// pruneBroadcasts deletes the broadcasts that are an hour old and have no commands left.
func (s *Service) pruneBroadcasts(ctx context.Context) error {
	const empty = `state <> 'queueing' AND created_at < $1 AND NOT EXISTS (SELECT 1 FROM device_command c
		WHERE c.org = command_broadcast.org AND c.id BETWEEN first_id AND last_id AND c.broadcast = command_broadcast.id)`
	ctx = store.ForAll(ctx)
	all, err := readBroadcasts(ctx, s.cfg.DB, empty, s.now().Add(-time.Hour).UnixMicro())
	if err != nil {
		return err
	}
	for some := range slices.Chunk(all, maxBatch) {
		err := s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
			for _, b := range some {
				if err := store.Exec(ctx, tx, `DELETE FROM command_broadcast WHERE org = $1 AND id = $2`, b.org, b.ID); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
