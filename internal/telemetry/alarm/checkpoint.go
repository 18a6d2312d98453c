package alarm

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A checkpoint lets silences and delays keep counting after a restart or a change of leader.
// It has the board's coverage and its pending violations. The time since the last checkpoint
// looks like a gap afterwards, so an old checkpoint can delay an alarm but never cause one.

const maxPending = 2000 // in a checkpoint; the other delays count from the last reading

// A pendingKey names a violation that waits for its delay. Editing the rule ends it.
type pendingKey struct {
	Rule    string `json:"rule"`
	Version int64  `json:"version"`
	Source  string `json:"source"`
}

type pendingRecord struct {
	pendingKey
	Since int64 `json:"since"`
}

func (r *running) pendingKey(source string) pendingKey {
	return pendingKey{r.Name, r.version().UnixMicro(), source}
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

func (s *Service) readCheckpoint(ctx context.Context, b *board) (map[pendingKey]int64, error) {
	b.coverage = coverage{}
	var gaps, pending []byte
	const q = `SELECT since_ms, until_ms, gaps, pending FROM alarm_checkpoint WHERE org = $1`
	err := store.Row(ctx, s.DB, q, b.org).Scan(&b.coverage.since, &b.coverage.until, &gaps, &pending)
	if errors.Is(err, sql.ErrNoRows) {
		return map[pendingKey]int64{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read checkpoint: %w", err)
	}
	var pendingRecords []pendingRecord
	if err := errors.Join(json.Unmarshal(gaps, &b.coverage.gaps), json.Unmarshal(pending, &pendingRecords)); err != nil {
		return nil, fmt.Errorf("read checkpoint: %w", err)
	}
	all := make(map[pendingKey]int64, len(pendingRecords))
	for _, p := range pendingRecords {
		all[p.pendingKey] = p.Since
	}
	return all, nil
}

func (s *Service) writeCheckpoint(ctx context.Context, b *board) error {
	var pendingRecords []pendingRecord
	for r := range b.all {
		if r.For == 0 {
			continue
		}
		for source, w := range r.watches {
			w.checkpointed = w.pendingSince != 0 && len(pendingRecords) < maxPending
			if w.checkpointed {
				pendingRecords = append(pendingRecords, pendingRecord{r.pendingKey(source), w.pendingSince})
			}
		}
	}
	gaps, err := json.Marshal(b.coverage.gaps)
	if err != nil {
		return err
	}
	pending, err := json.Marshal(pendingRecords)
	if err != nil {
		return err
	}
	// The condition keeps what Reconfigured may have stored meanwhile.
	const q = `INSERT INTO alarm_checkpoint (org, since_ms, until_ms, gaps, pending) SELECT id, $2, $3, $4, $5 ` + records.FromOrg + `
		ON CONFLICT (org) DO UPDATE SET since_ms = $2, until_ms = $3, gaps = $4, pending = $5 WHERE alarm_checkpoint.since_ms <= $2`
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		n, err := store.Affected(ctx, tx, q, b.org, b.coverage.since, b.coverage.until, string(gaps), string(pending))
		if err != nil {
			return err
		}
		if n == 0 {
			b.stale.Store(true) // that has happened, or the organisation is gone
		}
		return err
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
