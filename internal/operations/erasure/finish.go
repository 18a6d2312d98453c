package erasure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// atOnce is how many tombstones share one search of the retained messages and the alerts.
const atOnce = 200

// Run finishes the work that requests, crashes and earlier releases have left unfinished, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	background.Run(ctx, s.Log, background.Job{
		Do:      s.finishAll,
		AtStart: true,
		Wake:    s.Devices.TombstonesPending(),
		Retry:   background.RetryAfter(5 * time.Second),
		Failure: "cannot remove what deleted devices have left; will retry",
		Warn:    true,
	})
}

func (s *Service) finishAll(ctx context.Context) error {
	const q = `SELECT org FROM tombstone_backfill UNION SELECT org FROM device_tombstone WHERE pending > 0 EXCEPT ` + records.RestoringOrgs
	again := errors.Join(s.Devices.EraseAgain(ctx), s.Devices.RegroupAgain(ctx))
	orgs, err := s.column(store.ForAll(ctx), q)
	err = errors.Join(again, err)
	for _, org := range orgs {
		ctx := store.ForOrg(ctx, org)
		err = errors.Join(err, s.backfill(ctx, auth.OrgID(org)), s.Finish(ctx, auth.OrgID(org)))
	}
	return err
}

// Finish processes the pending tombstones of an organisation.
func (s *Service) Finish(ctx context.Context, org auth.OrgID) error {
	return s.Paused(ctx, org, func() error { return s.finish(iam.ForOrg(ctx, org), org) })
}

// Paused runs fn while no tombstone of the organisation is processed.
// A restore needs that, because its tombstones are there before the messages and readings that they name.
func (s *Service) Paused(ctx context.Context, org auth.OrgID, fn func() error) error {
	found, _ := s.turns.LoadOrStore(org, make(chan struct{}, 1))
	turn := found.(chan struct{})
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
		return fn()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Service) finish(ctx context.Context, org auth.OrgID) error {
	for {
		pending, err := store.Read(ctx, s.DB, func(tx *store.Tx) ([]records.Tombstone, error) {
			return records.ReadTombstones(ctx, tx, `AND pending > 0 LIMIT $2`, org, atOnce)
		})
		if err != nil || len(pending) == 0 {
			return err
		}
		erased := slices.DeleteFunc(slices.Clone(pending), func(t records.Tombstone) bool { return !t.Erased })
		if err := s.dropSessions(ctx, org, erased); err != nil {
			return fmt.Errorf("drop sessions: %w", err)
		}
		if err := s.removeRetained(ctx, org, pending); err != nil {
			return fmt.Errorf("remove retained messages: %w", err)
		}
		if err := s.eraseStored(ctx, org, erased); err != nil {
			return err
		}
		if err := s.markDone(ctx, org, pending); err != nil {
			return err
		}
	}
}

// markDone clears the pending mark of tombstones, except for those that have changed since they were read.
func (s *Service) markDone(ctx context.Context, org auth.OrgID, all []records.Tombstone) error {
	const q = `UPDATE device_tombstone SET pending = 0 WHERE org = $1 AND source = $2 AND deleted_at = $3 AND pending = $4`
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		for _, t := range all {
			if _, err := tx.ExecContext(ctx, q, org, t.Source, t.Deleted, t.Pending); err != nil {
				return err
			}
		}
		return nil
	})
}

// eraseStored removes the readings, the rows, and then the rows' bytes in SQLite's files.
func (s *Service) eraseStored(ctx context.Context, org auth.OrgID, all []records.Tombstone) error {
	if len(all) == 0 {
		return nil
	}
	if err := s.History.Erase(ctx, org, all); err != nil {
		return fmt.Errorf("erase readings: %w", err)
	}
	err := s.DB.Update(ctx, func(tx *store.Tx) error {
		for _, t := range all {
			if err := eraseRows(ctx, tx, org, t); err != nil {
				return err
			}
		}
		return alert.DeleteAbout(ctx, tx, org, all)
	})
	if err != nil {
		return fmt.Errorf("erase rows: %w", err)
	}
	return s.purge(ctx)
}

// purge tries several times, because each attempt waits only briefly for readers, and a restore would fail with it.
func (s *Service) purge(ctx context.Context) error {
	const attempts, pause = 20, 100 * time.Millisecond
	db, ok := s.DB.(interface{ Purge(context.Context) error })
	if !ok {
		return nil
	}
	for attempt := 1; ; attempt++ {
		if err := db.Purge(ctx); err == nil || attempt == attempts {
			return err
		}
		if !sleep.For(ctx, pause) {
			return ctx.Err()
		}
	}
}
