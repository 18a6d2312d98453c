package backup

import (
	"context"
	"database/sql"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// A Gap is a period that the server has lost: from a backup to its restore, or from a standby's last update to its promotion.
type Gap struct{ From, To time.Time }

func newGap(backup time.Time) Gap { return Gap{backup, time.Now()} }

func (g Gap) save(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	const q = `INSERT INTO restore_gap (org, backup_at, restored_at) VALUES ($1, $2, $3)
		ON CONFLICT (org) DO UPDATE SET backup_at = excluded.backup_at, restored_at = excluded.restored_at`
	return store.Exec(ctx, tx, q, org, g.From.UnixMicro(), g.To.UnixMicro())
}

// apply stores the gap, and keeps what the server knows from before it away from devices.
func (g Gap) apply(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	if err := g.save(ctx, tx, org); err != nil {
		return err
	}
	if err := history.GuardDeletions(ctx, tx, org, g.From); err != nil {
		return err
	}
	return g.holdDevices(ctx, tx, org)
}

func (g Gap) record(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID, src *Source) error {
	if err := g.apply(ctx, tx, org); err != nil {
		return err
	}
	detail := map[string]any{"backup": g.From}
	if !src.single || src.onCopy { // the original may run beside this server
		paused, err := pauseOutbound(ctx, tx, a, org)
		if err != nil {
			return err
		}
		if paused > 0 {
			detail["paused"] = paused
		}
	}
	if err := noteHeld(ctx, tx, org); err != nil {
		return err
	}
	if err := src.noteOwnerless(ctx, tx, org); err != nil {
		return err
	}
	if undone := src.Later.Undone[string(org)]; len(undone) > 0 {
		detail["undone"] = some(undone, ". ")
		if err := addNotice(ctx, tx, org, "Deleted data is back, or is kept for longer again: see org.restore in the audit log."); err != nil {
			return err
		}
	}
	if lost := src.lostOf(org); len(lost) > 0 {
		detail["lost"] = some(lost, "; ")
	}
	if until := src.Later.Until; !until.IsZero() {
		detail["decisions_until"] = until
	}
	return a.Record(ctx, tx, org, "org.restore", string(org), detail)
}

func (s *Service) loadGaps(ctx context.Context) error {
	gaps, err := ReadGaps(ctx, s.DB)
	if err != nil {
		return err
	}
	for org, gap := range gaps {
		s.gaps.Store(org, gap)
	}
	return nil
}

// ReadGaps returns the stored gap of each organisation that has one.
func ReadGaps(ctx context.Context, db store.Viewer) (map[auth.OrgID]Gap, error) {
	const q = `SELECT org, backup_at, restored_at FROM restore_gap`
	gaps := map[auth.OrgID]Gap{}
	err := store.Each(store.ForAll(ctx), db, func(rows *sql.Rows) error {
		var org auth.OrgID
		var from, to int64
		if err := rows.Scan(&org, &from, &to); err != nil {
			return err
		}
		gaps[org] = Gap{time.UnixMicro(from), time.UnixMicro(to)}
		return nil
	}, q)
	return gaps, err
}

// Gap returns the gap of an organisation's last restore or promotion, if it had one.
func (s *Service) Gap(org auth.OrgID) (Gap, bool) {
	v, _ := s.gaps.Load(org)
	g, ok := v.(Gap)
	return g, ok
}
