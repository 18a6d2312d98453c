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
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A ledger is what control's database has about one partition of a job.
type ledger struct {
	runner    *Runner
	key       Key
	layout    engine.Layout
	partition int
}

// control is how a worker reaches its ledger. One of the fields is set.
type control struct {
	ledger *ledger
	link   *rpc.Conn
}

// An operation is a method of a ledger that a worker can call from any node.
type operation[In, Out any] struct {
	method rpc.Method[In, Out]
	run    func(*ledger, context.Context, In) (Out, error)
}

type none = struct{}

var (
	keepFailures   = operation[newFailures, bool]{"failures.keep", (*ledger).keep}
	tagFailures    = operation[tag, none]{"failures.tag", (*ledger).tag}
	deleteFailures = operation[uint64, none]{"failures.delete", (*ledger).deleteTagged}
	markForRetry   = operation[[]string, none]{"failures.retry", (*ledger).markForRetry}
	listFailures   = operation[none, []listedFailure]{"failures.list", (*ledger).list}
	dueFailures    = operation[int, []Failure]{"failures.due", (*ledger).due}
	measureList    = operation[none, bool]{"failures.full", (*ledger).isFull}
	trimList       = operation[record, int64]{"failures.trim", (*ledger).trim}
	saveRecord     = operation[record, none]{"counts.save", (*ledger).save}
	countOthers    = operation[none, Counts]{"counts.others", (*ledger).others}
	raiseAlert     = operation[alert.Alert, none]{"alert.raise", (*ledger).raise}
	askRestored    = operation[none, time.Time]{"org.restored", (*ledger).restored}
)

func (o operation[In, Out]) call(ctx context.Context, c control, in In) (Out, error) {
	if c.link != nil {
		return o.method.Call(ctx, c.link, in)
	}
	return o.run(c.ledger, c.ledger.key.context(ctx), in)
}

func (o operation[In, Out]) handle(mux *rpc.Mux, l *ledger) {
	o.method.Handle(mux, func(ctx context.Context, in In) (Out, error) { return o.call(ctx, control{ledger: l}, in) })
}

// export lets the peer of mux use this ledger, and no other.
func (l *ledger) export(mux *rpc.Mux) {
	for _, o := range []interface{ handle(*rpc.Mux, *ledger) }{
		keepFailures, tagFailures, deleteFailures, markForRetry, listFailures, dueFailures, measureList, trimList,
		saveRecord, countOthers, raiseAlert, askRestored,
	} {
		o.handle(mux, l)
	}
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

// rowsOfJob selects those of all partitions.
const rowsOfJob = `org = $1 AND (route = $2 OR route LIKE $2 || '/%')`

func (l *ledger) save(ctx context.Context, r record) (none, error) {
	return none{}, l.runner.cfg.DB.Update(ctx, func(tx *store.Tx) error { return l.writeRecord(ctx, tx, r) })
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
