package accesslog

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// label binds a sealed segment to its row.
func label(began int64) []byte { return strconv.AppendInt([]byte("activity "), began, 10) }

// Write stores the recorded events. Events that cannot be stored stay in memory.
func (l *Log) Write(ctx context.Context) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	batch := map[auth.OrgID][]segment{}
	idle := l.Now().Add(-time.Hour).UnixMicro()
	l.mu.Lock()
	for org, b := range l.orgs {
		if b.dirty {
			batch[org], b.dirty = l.snapshot(org), false
		} else if b.segments[0].ended < idle {
			delete(l.orgs, org)
		}
	}
	l.mu.Unlock()
	if len(batch) == 0 {
		return nil
	}
	var rows [][]any
	var failed error
	unsealed := map[auth.OrgID]bool{}
	for org, segments := range batch {
		sealer, err := l.Ring.Sealer(ctx, org)
		if err != nil {
			if errs.CodeOf(err) != errs.NotFound { // else it was deleted
				failed, unsealed[org] = err, true
			}
			continue
		}
		for _, s := range segments {
			sealed := sealer.Seal([]byte{format}, s2.EncodeBetter(nil, s.events), label(s.began))
			rows = append(rows, []any{org, s.began, s.ended, l.run, len(sealed), sealed})
		}
	}
	err := store.UpdateShared(store.ForAll(ctx), l.DB, len(rows), func(tx *store.Tx) error {
		const q = `INSERT INTO activity_segment (org, began_at, ended_at, run, size, events) SELECT id, $2, $3, $4, $5, $6` + records.FromOrg + `
			ON CONFLICT (org, began_at) DO UPDATE SET ended_at = excluded.ended_at, size = excluded.size, events = excluded.events`
		for _, row := range rows {
			if _, err := tx.ExecContext(ctx, q, row...); err != nil {
				return err
			}
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	for org, segments := range batch {
		b := l.orgs[org]
		if err != nil || unsealed[org] {
			b.dirty = true
		} else {
			b.segments = slices.Delete(b.segments, 0, len(segments)-1)
		}
	}
	return errors.Join(failed, err)
}

// prune drops each organisation's oldest segments beyond the age limit or the size limit most. It
// leaves an empty segment at time 0, whose end is the time up to which events are missing.
func (l *Log) prune(ctx context.Context, most int64) error {
	ctx = store.ForAll(ctx)
	cuts := map[string]int64{}
	err := l.DB.View(ctx, func(tx *store.Tx) error {
		const q = `SELECT org, MAX(ended_at) FROM (
			SELECT org, ended_at, SUM(size) OVER (PARTITION BY org ORDER BY began_at DESC) AS total FROM activity_segment WHERE began_at > 0) s
			WHERE ended_at < $1 OR total > $2 GROUP BY org`
		return store.Each(ctx, tx, func(rows *sql.Rows) error {
			var org string
			var cut int64
			err := rows.Scan(&org, &cut)
			cuts[org] = cut
			return err
		}, q, l.Now().Add(-keep).UnixMicro(), most)
	})
	for org, cut := range cuts {
		err = errors.Join(err, l.DB.Update(ctx, func(tx *store.Tx) error {
			tx.Raise(store.Urgent) // it frees space
			if _, err := tx.ExecContext(ctx, `DELETE FROM activity_segment WHERE org = $1 AND (ended_at <= $2 OR began_at = 0)`, org, cut); err != nil {
				return err
			}
			const q = `INSERT INTO activity_segment (org, began_at, ended_at, run, size, events) SELECT id, 0, $2, 0, 0, $3` + records.FromOrg
			return store.Exec(ctx, tx, q, org, cut, []byte{format})
		}))
	}
	return err
}

// Read calls visit with an organisation's events in order, starting early enough to find
// every connection that was open at since. pruned says up to when events in that range were
// dropped for age or space; it is zero if none were. Read checks no permission.
func (l *Log) Read(ctx context.Context, org auth.OrgID, since time.Time, visit func(*Event)) (pruned time.Time, err error) {
	sealer, err := l.Ring.Sealer(ctx, org)
	if err != nil {
		return pruned, err
	}
	l.mu.Lock()
	fresh := l.snapshot(org)
	l.mu.Unlock()
	var run int64
	enter := func(next int64) {
		if next != run {
			run = next
			visit(&Event{Kind: Restart, At: run})
		}
	}
	const q = `SELECT began_at, ended_at, run, events FROM activity_segment WHERE org = $1 AND began_at > $2 AND ended_at >= $3 ORDER BY began_at LIMIT 256`
	for after, more := int64(-1), true; more && err == nil; {
		more = false
		err = store.Each(store.ForOrg(ctx, string(org)), l.DB, func(rows *sql.Rows) error {
			var ended, writer int64
			var sealed []byte
			if err := rows.Scan(&after, &ended, &writer, &sealed); err != nil {
				return err
			}
			more = true
			switch {
			case after == 0:
				pruned = store.FromMicros(ended)
				return nil
			case writer == l.run && len(fresh) > 0 && after >= fresh[0].began:
				return nil // read from memory below
			case len(sealed) == 0 || sealed[0] != format:
				return errDamaged
			}
			b, err := sealer.Open(nil, sealed[1:], label(after))
			if err == nil {
				b, err = s2.Decode(nil, b)
			}
			if err != nil {
				return errors.Join(errDamaged, err)
			}
			enter(writer)
			return decode(org, b, visit)
		}, q, org, after, since.Add(-Repeat-time.Hour).UnixMicro())
	}
	enter(l.run)
	for _, s := range fresh {
		// Recent events are visited even if stored ones could not be read.
		decodeErr := decode(org, s.events, visit)
		if err == nil {
			err = decodeErr
		}
	}
	return pruned, err
}
