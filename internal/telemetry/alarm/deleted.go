package alarm

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// setAside is a devices.SetAside. Standing alarms clear first, so that receivers learn of their end.
func (s *Service) setAside(ctx context.Context, tx *store.Tx, org auth.OrgID, name string, t records.Tombstone) error {
	if _, err := s.clearStanding(ctx, tx, org, name, reasonDeviceDeleted); err != nil {
		return err
	}
	if err := forgetProgress(ctx, tx, org, name); err != nil {
		return err
	}
	s.dropWatches(tx, org, name)
	if t.Erased {
		return store.Exec(ctx, tx, `DELETE FROM alarm WHERE org = $1 AND source = $2`, org, name)
	}
	return store.Exec(ctx, tx, `UPDATE alarm SET source = $3 WHERE org = $1 AND source = $2`, org, name, t.FormerName())
}

// clearStanding clears the standing alarms of a source, and returns their number.
func (s *Service) clearStanding(ctx context.Context, tx *store.Tx, org auth.OrgID, source, reason string) (int, error) {
	const q = `SELECT rule, part FROM alarm WHERE org = $1 AND source = $2 AND cleared_at + 0 = 0`
	rules, err := store.Collect(ctx, tx, func(r *Rule) []any { return []any{&r.Name, &r.Part} }, q, org, source)
	if err != nil {
		return 0, err
	}
	if tx.IsDryRun() {
		return len(rules), nil // the audit record of an alarm's end would end the dry run
	}
	for _, rule := range rules {
		if err := s.clear(ctx, tx, org, &rule, change{source: source, reason: reason}); err != nil {
			return 0, err
		}
	}
	return len(rules), nil
}

// forgetProgress deletes a source's mutes, and its stored progress towards an alarm.
func forgetProgress(ctx context.Context, tx *store.Tx, org auth.OrgID, source string) error {
	for _, table := range []string{"alarm_pending", "alarm_late"} {
		forget := `DELETE FROM ` + table + ` WHERE org = $1 AND source = $2
			AND rule IN (SELECT name FROM alarm_rule WHERE org = $1 UNION SELECT rule FROM alarm_cleanup WHERE org = $1)`
		if err := store.Exec(ctx, tx, forget, org, source); err != nil {
			return err
		}
	}
	return store.Exec(ctx, tx, `DELETE FROM alarm_mute WHERE org = $1 AND source = $2`, org, source)
}

// dropWatches has the board call dropSetAside after the commit. The board's lock is taken before a transaction, never within one.
func (s *Service) dropWatches(tx *store.Tx, org auth.OrgID, source string) {
	tx.OnCommit(func() {
		b := s.board(org)
		b.setAside.Store(source, true)
		b.version.Add(1)
	})
}

// dropSetAside ends the watches of devices that were erased or handed over, or whose ids were reused.
func (b *board) dropSetAside(now int64) {
	for source := range b.setAside.Range {
		b.setAside.Delete(source)
		for r := range b.all {
			r.drop(nil, source.(string), "") // setAside has cleared its alarm
			if r.namesDevice(source.(string)) {
				b.loaded = false // its Reused may have changed
			}
			if r.Source == source && r.Silent != 0 && !r.Retired && len(r.Reused) == 0 {
				r.put(r.Source, &watch{heard: now}, 0) // the device can be silent before its next reading
			}
		}
	}
}

// deleteIfOrphaned deletes the alarms and alerts of a source if it is a deleted device.
// They quote its readings, so they are deleted with its history.
func (s *Service) deleteIfOrphaned(ctx context.Context, org auth.OrgID, name string) error {
	source, _ := mapping.CutFormer(name)
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		lineage, err := records.ReadLineage(ctx, tx, org, source)
		if err != nil {
			return err
		}
		t, deleted := lineage.Named(name)
		if !deleted {
			return nil
		}
		t.Erased = true
		if err := s.setAside(ctx, tx, org, t.Name(), t); err != nil {
			return err
		}
		return alert.DeleteAbout(ctx, tx, org, []records.Tombstone{t})
	})
}
