package alarm

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A checkpoint lets silences and delays keep counting after a restart or a change of leader.
// It has the board's coverage and its pending violations. The time since the last checkpoint
// looks like a gap afterwards, so an old checkpoint can delay an alarm but never cause one.

// A pendingRecord is a violation that waits for its delay. Editing the rule ends it.
// Its JSON is for ConvertCheckpoints.
type pendingRecord struct {
	Rule    string `json:"rule"`
	Version int64  `json:"version"`
	Source  string `json:"source"`
	Since   int64  `json:"since"`
	Part    string `json:"-"`
}

// checkpointEvery returns how often a checkpoint is due, or 0 if no rule depends on time.
func (b *board) checkpointEvery() (every time.Duration) {
	for r := range b.all {
		if wait := r.wait(); wait > 0 && (every == 0 || wait/10 < every) {
			every = min(max(wait/10, time.Second), time.Minute)
		}
	}
	return every
}

// isTiming reports whether a silence or a delay may be running. Otherwise a restart has no use for a checkpoint.
func (b *board) isTiming() bool {
	for r := range b.all {
		if r.wait() == 0 {
			continue
		}
		// The watch table does not follow the delays of rates, which only a reading can end.
		if r.Rate != nil || r.loading || len(r.due) > 0 || r.watches.mayBeWaiting() {
			return true
		}
	}
	return false
}

func (s *Service) readCheckpoint(ctx context.Context, b *board) error {
	b.coverage = coverage{}
	var gaps []byte
	const q = `SELECT since_ms, until_ms, gaps FROM alarm_checkpoint WHERE org = $1`
	err := store.Row(ctx, s.DB, q, b.org).Scan(&b.coverage.since, &b.coverage.until, &gaps)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read checkpoint: %w", err)
	}
	return errs.While("read checkpoint", json.Unmarshal(gaps, &b.coverage.gaps))
}

func (b *board) insertPending(ctx context.Context, tx *store.Tx, all []pendingRecord) error {
	for some := range slices.Chunk(all, rowsAtOnce) {
		q := iam.Statement{Args: []any{b.org, b.coverage.since}}
		var rows []string
		for _, p := range some {
			rows = append(rows, "($1, $2, "+placeholders[any](&q, p.Rule, p.Source, p.Version, p.Since, p.Part)+")")
		}
		query := `INSERT INTO alarm_pending (org, epoch_ms, rule, source, version, since_ms, part) VALUES ` + strings.Join(rows, ", ") + `
			ON CONFLICT (org, rule, source, part) DO UPDATE SET epoch_ms = $2, version = excluded.version, since_ms = excluded.since_ms`
		if err := store.Exec(ctx, tx, query, q.Args...); err != nil {
			return err
		}
	}
	return nil
}

// deleteEnded deletes the stored violations that have ended.
func (s *Service) deleteEnded(ctx context.Context, b *board) error {
	for r := range b.all {
		for some := range slices.Chunk(r.ended, s.batch) {
			q := iam.Statement{Args: []any{b.org, r.Name, r.Part}}
			query := `DELETE FROM alarm_pending WHERE org = $1 AND rule = $2 AND part = $3 AND ` + q.In("source", some)
			if err := s.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, query, q.Args...) }); err != nil {
				return err
			}
		}
		r.ended = nil
	}
	return nil
}

// takeStarted returns up to limit violations that are not stored. If there are more, the next checkpoint is due at once.
func (b *board) takeStarted(limit int) (started []pendingRecord) {
	for r := range b.all {
		for source := range r.started {
			if len(started) == limit {
				b.behind, b.saved = true, time.Time{}
				return started
			}
			delete(r.started, source)
			w, _ := r.watches.get(source)
			w.checkpointed = true
			r.watches.put(&r.Rule, source, &w)
			started = append(started, pendingRecord{r.Name, r.version().UnixMicro(), source, w.pendingSince, r.Part})
		}
		r.started = map[string]bool{} // an emptied map keeps its memory
	}
	return started
}

func (s *Service) writeCheckpoint(ctx context.Context, b *board) error {
	started := b.takeStarted(s.batch)
	gaps, err := json.Marshal(b.coverage.gaps)
	if err != nil {
		return err
	}
	// The WHERE clause keeps a newer row that Reconfigured may have stored meanwhile.
	const q = `INSERT INTO alarm_checkpoint (org, since_ms, until_ms, gaps) SELECT id, $2, $3, $4 ` + records.FromOrg + `
		ON CONFLICT (org) DO UPDATE SET since_ms = $2, until_ms = $3, gaps = $4 WHERE alarm_checkpoint.since_ms <= $2`
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		n, err := store.Affected(ctx, tx, q, b.org, b.coverage.since, b.coverage.until, string(gaps))
		if err != nil {
			return err
		}
		if n == 0 {
			b.stale.Store(true) // Reconfigured has stored a newer row, or the organisation is gone
			return nil
		}
		return b.insertPending(ctx, tx, started)
	})
}

// Reconfigured implements history.Watcher. Readings may have been left out on purpose, so
// all silences and delays start again.
func (s *Service) Reconfigured(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	const q = `INSERT INTO alarm_checkpoint (org, since_ms, until_ms) VALUES ($1, $2, $2)
		ON CONFLICT (org) DO UPDATE SET since_ms = $2, until_ms = $2, gaps = '[]', pending = '[]'`
	tx.OnCommit(func() { s.Reload(org) })
	return store.Exec(ctx, tx, q, org, s.now().UnixMilli())
}
