package delivery

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A ledger gives access to the rows of control's database about one partition of a job.
type ledger struct {
	runner    *Runner
	key       Key
	layout    engine.Layout
	partition int
}

type none = struct{}

// The methods of a ledger that its worker calls.
const (
	keepFailures   worklink.Method[newFailures, bool]     = "failures.keep"
	tagFailures    worklink.Method[tag, none]             = "failures.tag"
	deleteFailures worklink.Method[uint64, none]          = "failures.delete"
	markForRetry   worklink.Method[[]string, none]        = "failures.retry"
	listFailures   worklink.Method[none, []listedFailure] = "failures.list"
	dueFailures    worklink.Method[int, []Failure]        = "failures.due"
	measureList    worklink.Method[none, bool]            = "failures.full"
	trimList       worklink.Method[record, int64]         = "failures.trim"
	saveRecord     worklink.Method[record, none]          = "counts.save"
	countOthers    worklink.Method[none, Counts]          = "counts.others"
	raiseAlert     worklink.Method[alert.Alert, none]     = "alert.raise"
	askRestored    worklink.Method[none, time.Time]       = "org.restored"
)

// handle lets the peer of mux use this ledger, and no other.
func (l *ledger) handle(mux *worklink.Mux) {
	keepFailures.Handle(mux, inOrg(l.key, l.keep))
	tagFailures.Handle(mux, inOrg(l.key, l.tag))
	deleteFailures.Handle(mux, inOrg(l.key, l.deleteTagged))
	markForRetry.Handle(mux, inOrg(l.key, l.markForRetry))
	listFailures.Handle(mux, inOrg(l.key, l.list))
	dueFailures.Handle(mux, inOrg(l.key, l.due))
	measureList.Handle(mux, inOrg(l.key, l.isFull))
	trimList.Handle(mux, inOrg(l.key, l.trim))
	saveRecord.Handle(mux, inOrg(l.key, l.save))
	countOthers.Handle(mux, inOrg(l.key, l.others))
	raiseAlert.Handle(mux, inOrg(l.key, l.raise))
	loadUsage.Handle(mux, inOrg(l.key, l.loadUsage))
	saveUsage.Handle(mux, inOrg(l.key, l.saveUsage))
	askRestored.Handle(mux, inOrg(l.key, l.restored))
}

// inOrg limits a handler to the rows of a job's organisation.
func inOrg[In, Out any](key Key, fn func(context.Context, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (Out, error) { return fn(key.context(ctx), in) }
}

func (l *ledger) raise(ctx context.Context, a alert.Alert) (none, error) {
	a.Org = l.key.Org
	return none{}, l.runner.cfg.Raise(ctx, a)
}

func (l *ledger) restored(context.Context, none) (time.Time, error) {
	return l.runner.cfg.Restored(l.key.Org), nil
}

// row returns the name of the ledger's row in route_count.
func (l *ledger) row() string {
	if l.partition == 0 {
		return l.key.ID
	}
	return l.key.ID + "/" + strconv.Itoa(l.partition)
}

// rowsOfJob selects a job's rows for all partitions.
const rowsOfJob = `org = $1 AND (route = $2 OR route LIKE $2 || '/%')`

func (l *ledger) save(ctx context.Context, r record) (none, error) {
	return none{}, store.UpdateShared(ctx, l.runner.cfg.DB, 1, func(tx *store.Tx) error { return l.writeRecord(ctx, tx, r) })
}

func (l *ledger) writeRecord(ctx context.Context, tx *store.Tx, r record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode counts: %w", err)
	}
	const q = `INSERT INTO route_count (org, route, counts) VALUES ($1, $2, $3) ON CONFLICT (org, route) DO UPDATE SET counts = excluded.counts`
	_, err = tx.ExecContext(ctx, q, l.key.Org, l.row(), string(text))
	return errs.While("store counts", err)
}

func (l *ledger) load(ctx context.Context) (r record, err error) {
	const q = `SELECT counts FROM route_count WHERE org = $1 AND route = $2`
	text, err := store.Value[string](l.key.context(ctx), l.runner.cfg.DB, q, l.key.Org, l.row())
	if errors.Is(err, sql.ErrNoRows) {
		return r, nil
	}
	if err != nil {
		return r, fmt.Errorf("read counts: %w", err)
	}
	err = json.Unmarshal([]byte(text), &r)
	return r, errs.While("decode counts", err)
}

// others returns the sum of the stored counts of the job's other partitions.
func (l *ledger) others(ctx context.Context, _ none) (sum Counts, err error) {
	const q = `SELECT counts FROM route_count WHERE route <> $3 AND ` + rowsOfJob
	all, err := store.Column[string](ctx, l.runner.cfg.DB, q, l.key.Org, l.key.ID, l.row())
	if err != nil {
		return sum, fmt.Errorf("read counts: %w", err)
	}
	for _, text := range all {
		var c Counts
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			return sum, fmt.Errorf("decode counts: %w", err)
		}
		sum.add(c)
	}
	return sum, nil
}
