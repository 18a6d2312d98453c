package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A job has one list of failed messages, with one limit. Each message is retried by the worker of its partition.

// ownRows is the condition for the messages that the partition $3 retries. Those include the ones
// that a worker has listed while a restore took its partition away.
func (l *ledger) ownRows() string { return `part % ` + strconv.Itoa(l.layout.Partitions()) + ` = $3` }

// update runs a transaction on the list.
func (l *ledger) update(ctx context.Context, fn func(*store.Tx) error) error {
	err := l.runner.cfg.DB.Update(ctx, fn)
	if err != nil && ctx.Err() == nil {
		l.runner.cfg.Log.Error("cannot write the failed messages of a route; retrying", "org", string(l.key.Org), "route", l.key.ID, "err", err)
	}
	return outage.Wrap(err)
}

// newFailures are messages for the list. A message that is in both fields counts as failed.
type newFailures struct {
	Failed   []rejection
	Doubtful []rejection // they are retried unless the write with Number was committed
	Number   uint64
}

// keep adds messages to the list, and reports whether the list is full.
func (l *ledger) keep(ctx context.Context, n newFailures) (full bool, err error) {
	sealer, err := l.runner.cfg.Ring.Sealer(ctx, l.key.Org)
	if err != nil {
		return false, outage.Wrap(err)
	}
	err = l.update(ctx, func(tx *store.Tx) (err error) {
		if err := l.insertFailures(ctx, tx, sealer, n.Doubtful); err != nil {
			return err
		}
		const q = `UPDATE route_failure SET retry = TRUE, batch = $4 WHERE org = $1 AND route = $2 AND id = $3`
		for _, r := range n.Doubtful {
			if err := store.Exec(ctx, tx, q, l.key.Org, l.key.ID, r.Input.ID, int64(n.Number)); err != nil {
				return err
			}
		}
		if err := l.insertFailures(ctx, tx, sealer, n.Failed); err != nil {
			return err
		}
		full, err = l.isFullIn(ctx, tx)
		return err
	})
	return full, err
}

func (l *ledger) insertFailures(ctx context.Context, tx *store.Tx, sealer *keyring.Sealer, all []rejection) error {
	var seq int64
	const last = `SELECT COALESCE(MAX(seq), 0) FROM route_failure WHERE org = $1 AND route = $2`
	if err := tx.QueryRowContext(ctx, last, l.key.Org, l.key.ID).Scan(&seq); err != nil {
		return fmt.Errorf("number failed messages: %w", err)
	}
	const insert = `INSERT INTO route_failure (org, route, id, seq, failed_at, retry, batch, size, sealed, part)
		VALUES ($1, $2, $3, $4, $5, FALSE, 0, $6, $7, $8)
		ON CONFLICT (org, route, id) DO UPDATE SET failed_at = excluded.failed_at, retry = FALSE, batch = 0, size = excluded.size, sealed = excluded.sealed`
	now := time.Now().UnixMicro()
	for _, r := range all {
		r.Reason = safetext.Printable(r.Reason, maxReason)
		plain, err := json.Marshal(r)
		if err != nil {
			return fmt.Errorf("encode failed message: %w", err)
		}
		seq++
		sealed := sealer.Seal(nil, plain, l.key.sealedFor(r.Input.ID))
		if _, err := tx.ExecContext(ctx, insert, l.key.Org, l.key.ID, r.Input.ID, seq, now, len(sealed), sealed, l.partition); err != nil {
			return fmt.Errorf("store failed message: %w", err)
		}
	}
	return nil
}

// A tag says that the write with this number has the listed messages with these IDs.
type tag struct {
	IDs    []string
	Number uint64
}

func (l *ledger) tag(ctx context.Context, t tag) (none, error) {
	return none{}, l.setEach(ctx, t.IDs, "batch", int64(t.Number))
}

func (l *ledger) markForRetry(ctx context.Context, ids []string) (none, error) {
	return none{}, l.setEach(ctx, ids, "retry", true)
}

func (l *ledger) setEach(ctx context.Context, ids []string, column string, value any) error {
	q := `UPDATE route_failure SET ` + column + ` = $4 WHERE org = $1 AND route = $2 AND id = $3`
	return l.update(ctx, func(tx *store.Tx) error {
		for _, id := range ids {
			if err := store.Exec(ctx, tx, q, l.key.Org, l.key.ID, id, value); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *ledger) deleteTagged(ctx context.Context, number uint64) (none, error) {
	const q = `DELETE FROM route_failure WHERE org = $1 AND route = $2 AND batch = $3`
	return none{}, l.update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, q, l.key.Org, l.key.ID, int64(number)) })
}

// A listedFailure is a row of the list without its message.
type listedFailure struct {
	ID    string
	Retry bool
	Batch int64
}

func (l *ledger) list(ctx context.Context, _ none) ([]listedFailure, error) {
	q := `SELECT id, retry, batch FROM route_failure WHERE org = $1 AND route = $2 AND ` + l.ownRows()
	fields := func(f *listedFailure) []any { return []any{&f.ID, &f.Retry, &f.Batch} }
	all, err := store.Collect(ctx, l.runner.cfg.DB, fields, q, l.key.Org, l.key.ID, l.partition)
	return all, outage.Wrap(err)
}

// due returns the oldest messages that wait for another attempt.
func (l *ledger) due(ctx context.Context, limit int) ([]Failure, error) {
	return l.runner.readFailures(ctx, l.key, `retry AND `+l.ownRows(), int64(l.partition), limit)
}

func (l *ledger) isFull(ctx context.Context, _ none) (bool, error) {
	full, err := l.isFullIn(ctx, l.runner.cfg.DB)
	return full, outage.Wrap(err)
}

func (l *ledger) isFullIn(ctx context.Context, from store.Viewer) (bool, error) {
	const q = `SELECT COUNT(*) > $3 OR COALESCE(SUM(size), 0) > $4 FROM route_failure WHERE org = $1 AND route = $2`
	return store.Value[bool](ctx, from, q, l.key.Org, l.key.ID, MaxFailed, maxFailedBytes)
}

// trim brings the list within its limits. It stores the record in the same commit, with the dropped messages added.
func (l *ledger) trim(ctx context.Context, before record) (dropped int64, err error) {
	err = l.update(ctx, func(tx *store.Tx) (err error) {
		dropped, err = trimFailures(ctx, tx, l.key)
		if err != nil {
			return err
		}
		after := before
		after.DroppedFailed += uint64(dropped)
		return l.writeRecord(ctx, tx, after)
	})
	return dropped, err
}
