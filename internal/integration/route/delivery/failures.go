package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Limits of a job's list of failed messages. A batch may take it beyond them, and the job then waits.
const (
	MaxFailed      = 10_000
	maxFailedBytes = 32 << 20
	maxReason      = 500
)

// A rejection is the sealed part of a row of the list.
type rejection struct {
	Input  Input  `json:"message"`
	Reason string `json:"reason"`
}

// A Failure is a message in the list of failed messages.
type Failure struct {
	Input
	Number int64 // rises with each failure of the job
	Reason string
	Failed time.Time
	Retry  bool // it waits for another attempt
}

func (k Key) context(ctx context.Context) context.Context { return store.ForOrg(ctx, string(k.Org)) }

// sealedFor binds a sealed rejection to its row.
func (k Key) sealedFor(id string) []byte {
	return []byte("keepmq route failure 1\x00" + k.ID + "\x00" + id)
}

// keepRejected adds messages to the list, or gives those that are in it their new reason.
func (w *worker) keepRejected(ctx context.Context, all []rejection) error {
	if len(all) == 0 {
		return nil
	}
	full, err := keepFailures.Call(ctx, w.control, newFailures{Failed: all})
	if err != nil {
		return err
	}
	w.listFull = full
	return nil
}

// tagListed notes that the write with this number has the listed messages with these IDs.
func (w *worker) tagListed(ctx context.Context, ids []string, number uint64) error {
	if len(ids) == 0 {
		return nil
	}
	_, err := tagFailures.Call(ctx, w.control, tag{ids, number})
	return err
}

// deleteTagged removes the messages that a committed write has delivered.
func (w *worker) deleteTagged(ctx context.Context, number uint64) error {
	_, err := deleteFailures.Call(ctx, w.control, number)
	return err
}

// loadListed reads the IDs in the list, and deletes the messages of the destination's last commit from it.
// It writes only if there are such messages, so that a job can empty its backlog on a full disk.
func (w *worker) loadListed(ctx context.Context) error {
	rows, err := listFailures.Call(ctx, w.control, none{})
	if err != nil {
		return err
	}
	full, err := measureList.Call(ctx, w.control, none{})
	if err != nil {
		return err
	}
	w.listFull = full
	isFirst := w.listed == nil
	var failed uint64
	w.listed = make(map[string]bool, len(rows))
	delivered := false
	for _, r := range rows {
		w.listed[r.ID] = true
		delivered = delivered || r.Batch != 0 && uint64(r.Batch) == w.committed.Retried
		if r.Retry {
			w.retry.Store(true)
		} else {
			failed++
		}
	}
	if counted := w.currentCounts().Rejected; isFirst && failed > counted {
		w.count(Counts{Rejected: failed - counted}) // a crash has lost their count, and so their alert
	}
	if !delivered {
		return nil
	}
	return w.deleteTagged(ctx, w.committed.Retried)
}

// retryAll is retryFailed for a job that waits, and so has no other messages to take turns with.
func (w *worker) retryAll(ctx context.Context) error {
	for w.retry.Load() {
		if err := w.retryFailed(ctx, true); err != nil {
			return err
		}
	}
	return nil
}

// retryFailed delivers one batch of the failed messages that wait for another attempt.
func (w *worker) retryFailed(ctx context.Context, waiting bool) error {
	w.retry.Store(false)
	failures, err := dueFailures.Call(ctx, w.control, w.job.Kind.BatchMessages)
	if waiting && w.job.Kind.Transactional { // those beyond the position are still in the backlog too, and would be written twice
		failures = slices.DeleteFunc(failures, func(f Failure) bool { return f.Offset > w.offset })
	}
	if w.reopen.Swap(false) && len(failures) > 0 {
		w.disconnect()
	}
	if err != nil || len(failures) > 0 {
		w.retry.Store(true)
	}
	if err != nil {
		return err
	}
	inputs := make([]Input, len(failures))
	for i, f := range failures {
		inputs[i] = f.Input
		inputs[i].retried = true
	}
	_, err = w.deliver(ctx, inputs)
	return err
}

// Failures returns at most limit failed messages of a job, oldest first, from after the given Number.
func (r *Runner) Failures(ctx context.Context, key Key, after int64, limit int) ([]Failure, error) {
	return r.readFailures(ctx, key, `seq > $3`, after, limit)
}

func (r *Runner) readFailures(ctx context.Context, key Key, where string, arg int64, limit int) ([]Failure, error) {
	sealer, err := r.cfg.Ring.Sealer(ctx, key.Org)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	type row struct {
		id      string
		seq, at int64
		retry   bool
		sealed  []byte
	}
	var rows []row
	ctx = key.context(ctx)
	q := `SELECT id, seq, failed_at, retry, sealed FROM route_failure WHERE org = $1 AND route = $2 AND ` + where + ` ORDER BY seq LIMIT $4`
	fields := func(x *row) []any { return []any{&x.id, &x.seq, &x.at, &x.retry, &x.sealed} }
	rows, err = store.Collect(ctx, r.cfg.DB, fields, q, key.Org, key.ID, arg, limit)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	all := make([]Failure, len(rows))
	for i, x := range rows {
		plain, err := sealer.Open(nil, x.sealed, key.sealedFor(x.id))
		if err != nil {
			return nil, outage.Wrap(fmt.Errorf("open failed message: %w", err))
		}
		var stored rejection
		if err := json.Unmarshal(plain, &stored); err != nil {
			return nil, outage.Wrap(fmt.Errorf("decode failed message: %w", err))
		}
		all[i] = Failure{Input: stored.Input, Number: x.seq, Reason: stored.Reason, Failed: store.FromMicros(x.at), Retry: x.retry}
	}
	return all, nil
}

// Retry requests another attempt for one failed message or, without an id, for all. It returns their number.
// The job's worker starts on them when tx has committed, and ends its pause if it is in one.
func (r *Runner) Retry(ctx context.Context, tx *store.Tx, key Key, id string) (int64, error) {
	tx.OnCommit(func() {
		for _, p := range r.partsOf(key) {
			wakeWorker.Send(p.slot.Worker())
		}
	})
	return changeFailures(ctx, tx, `UPDATE route_failure SET retry = TRUE`, key, id)
}

// Discard deletes one failed message or, without an id, all. It returns their number.
func (r *Runner) Discard(ctx context.Context, tx *store.Tx, key Key, id string) (int64, error) {
	return changeFailures(ctx, tx, `DELETE FROM route_failure`, key, id)
}

func changeFailures(ctx context.Context, tx *store.Tx, statement string, key Key, id string) (int64, error) {
	n, err := store.Affected(ctx, tx, statement+` WHERE org = $1 AND route = $2 AND (id = $3 OR $3 = '')`, key.Org, key.ID, id)
	return n, errs.While("change failed messages", err)
}
