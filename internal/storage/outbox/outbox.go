// Package outbox sends the rows of an SQL table to something outside, at least once.
//
// A service inserts a row in the transaction of the change that it is about, and calls Wake when
// that has committed. The table has the columns id, state, attempts, next_at, last_error and
// ended_at, with times in Unix microseconds.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The states of a row.
const (
	Waiting   = "waiting"
	Delivered = "delivered"
	Failed    = "failed"
)

// IsDue is the SQL condition for rows that are due at the time $1.
const IsDue = `state = 'waiting' AND next_at <= $1`

const pollEvery = 5 * time.Second

// A Config describes one table. Fill is optional.
type Config struct {
	DB    store.DB
	Table string
	ByOrg bool // the table's key is org and id, rather than id
	// Errors is the column last_error if that is sealed, as it is where errors may quote an address.
	Errors *sealed.Column
	Log    *slog.Logger
	Now    func() time.Time

	// Pauses are between an attempt and the next. A row fails when they are used up, unless it has a Deadline.
	Pauses []time.Duration
	Jitter bool // lengthens each pause by up to a tenth

	// Due chooses the rows that are sent next among those that match IsDue, the most urgent first.
	// It is called while attempts run, so only Row.Limits bounds their number. Rows that are running or over
	// a limit are skipped: a Due that returns one page must not let those of a single receiver fill it.
	Due func(ctx context.Context, now time.Time) ([]Row, error)
	// Fill inserts rows that follow from the time alone, and reports whether there may be more.
	Fill func(context.Context) bool
	// Tidy deletes old rows. It is called once an hour.
	Tidy func(ctx context.Context, now time.Time) error
}

// A Row is something that is due.
type Row struct {
	Org, ID  string
	Attempts int64     // so far
	Deadline time.Time // unless it is zero, the last pause repeats until then
	Limits   []Limit   // the row starts only when all of them have room
	Urgent   bool      // it is sent even when the disk is so full that only store.Urgent changes are made
	// Send makes one attempt. If last is true, no other follows.
	Send func(ctx context.Context, last bool) Result
}

// A Limit lets a row start only while fewer than Max running attempts have a Limit with the same Key.
type Limit struct {
	Key string
	Max int
}

// A Result is how an attempt ended. The zero Result is a success.
type Result struct {
	Error string        // why it failed, as users may see it
	Final bool          // another attempt would fail too
	Pause time.Duration // the least that the receiver asked for
	// Record, if set, runs in the transaction that stores the row's new state.
	Record func(tx *store.Tx, state string) error
}

// An Outbox sends the rows of one table.
type Outbox struct {
	cfg  Config
	wake background.Signal
}

// New returns an Outbox that sends nothing until Run is called.
func New(cfg Config) *Outbox { return &Outbox{cfg: cfg, wake: background.NewSignal()} }

// Wake says that a row may be due. It does not wait.
func (o *Outbox) Wake() { o.wake.Notify() }

// Run sends what is due until ctx ends, and then waits for its attempts. No attempt waits for another, except by Row.Limits.
func (o *Outbox) Run(ctx context.Context) {
	running := newAttempts()
	defer running.wait()
	var tidied time.Time
	send := func(ctx context.Context) error {
		failed := running.collect()
		_, err := o.startDue(ctx, running)
		err = errors.Join(err, failed)
		if o.cfg.Fill != nil && o.cfg.Fill(ctx) {
			o.wake.Notify()
			return err
		}
		if now := o.cfg.Now(); now.Sub(tidied) > time.Hour {
			tidied = now
			if err := o.cfg.Tidy(ctx, now); err != nil && ctx.Err() == nil {
				o.cfg.Log.Error("cannot delete what is old", "err", err)
			}
		}
		return err
	}
	background.Run(ctx, o.cfg.Log, background.Job{
		Do:      send,
		AtStart: true,
		Every:   pollEvery,
		Wake:    o.wake,
		Failure: "cannot send what is due",
	})
}

// SendDue is one round of Run, for tests, and must not run beside it. It attempts the due rows that
// their Limits allow, and waits for them. It returns their number, or 0 and an error of the store.
func (o *Outbox) SendDue(ctx context.Context) (int, error) {
	running := newAttempts()
	started, err := o.startDue(ctx, running)
	if err != nil {
		return 0, err
	}
	running.wait()
	if err := running.collect(); err != nil {
		return 0, err
	}
	return started, nil
}

// startDue starts an attempt for each due row that may start, and returns their number.
//
// An attempt wakes the loop only after a successful write. A store that cannot be written
// is therefore tried again at the next poll, rather than in a busy loop.
func (o *Outbox) startDue(ctx context.Context, running *attempts) (int, error) {
	due, err := o.nextRows(ctx, running)
	if err != nil {
		return 0, err
	}
	running.backlog = nil
	started := 0
	for _, row := range due {
		if running.has(row) {
			continue
		}
		if !running.admit(row) {
			running.backlog = append(running.backlog, row)
			continue
		}
		started++
		running.group.Go(func() {
			err := o.attempt(ctx, row)
			running.end(row, err)
			if err == nil {
				o.Wake()
			}
		})
	}
	return started, nil
}

// nextRows calls Due, which may read all due rows to choose among them. Doing that after each attempt would make a long queue
// quadratic. So while many rows of the last result wait for their Limits, they are reused, for ten times as long as Due took.
func (o *Outbox) nextRows(ctx context.Context, running *attempts) ([]Row, error) {
	const many = 32
	began := time.Now()
	if len(running.backlog) >= many && began.Before(running.reuseUntil) {
		if running.expiry == nil {
			running.expiry = time.AfterFunc(time.Until(running.reuseUntil), o.Wake) // this wake-up may have been for a new row
		}
		return running.backlog, nil
	}
	due, err := o.cfg.Due(store.ForAll(ctx), o.cfg.Now())
	running.reuseUntil, running.expiry = time.Now().Add(min(10*time.Since(began), time.Second)), nil
	return due, err
}

// attempt stores the time of the next attempt before it makes this one. So if the store cannot be written,
// nothing is sent again and again. A crash before the result is stored causes a repeat.
func (o *Outbox) attempt(ctx context.Context, row Row) error {
	next, last := o.schedule(row)
	if err := o.update(ctx, row, nil, `attempts = attempts + 1, next_at = $1`, next.UnixMicro()); err != nil {
		return fmt.Errorf("begin attempt: %w", err)
	}
	o.Wake() // the row has made room in Due's page
	result := row.Send(ctx, last)
	if ctx.Err() != nil {
		return ctx.Err() // a stop is no failure of the receiver
	}
	now := o.cfg.Now()
	state, ended := Delivered, now.UnixMicro()
	switch {
	case result.Error == "":
	case result.Final || last:
		state = Failed
	default:
		state, ended = Waiting, 0
		if resume := now.Add(result.Pause); resume.After(next) {
			next = resume
		}
	}
	var record func(*store.Tx) error
	if result.Record != nil {
		record = func(tx *store.Tx) error { return result.Record(tx, state) }
	}
	return o.update(ctx, row, record, `state = $1, last_error = $2, ended_at = $3, next_at = $4`, state, o.errorOf(row, result), ended, next.UnixMicro())
}

// errorOf returns the argument for the column last_error.
func (o *Outbox) errorOf(row Row, result Result) any {
	switch {
	case o.cfg.Errors == nil:
		return result.Error
	case o.cfg.ByOrg:
		return o.cfg.Errors.Arg(result.Error, row.Org, row.ID)
	}
	return o.cfg.Errors.Arg(result.Error, row.ID)
}

// schedule returns the time of the attempt after the one that is due, and whether the due one is the last.
func (o *Outbox) schedule(row Row) (next time.Time, last bool) {
	pauses := o.cfg.Pauses
	pause := pauses[min(int(row.Attempts), len(pauses)-1)]
	if o.cfg.Jitter {
		pause += rand.N(pause / 10)
	}
	next = o.cfg.Now().Add(pause)
	if row.Deadline.IsZero() {
		return next, int(row.Attempts) >= len(pauses)
	}
	return next, !next.Before(row.Deadline)
}

// update sets columns of a row, and calls then, unless it is nil, in the same transaction.
func (o *Outbox) update(ctx context.Context, row Row, then func(*store.Tx) error, set string, args ...any) error {
	args = append(args, row.ID)
	query := fmt.Sprintf(`UPDATE %s SET %s WHERE id = $%d`, o.cfg.Table, set, len(args))
	scope := store.ForAll(ctx)
	if o.cfg.ByOrg {
		args = append(args, row.Org)
		query += fmt.Sprintf(` AND org = $%d`, len(args))
		scope = store.ForOrg(ctx, row.Org)
	}
	return o.cfg.DB.Update(scope, func(tx *store.Tx) error {
		if row.Urgent {
			tx.Raise(store.Urgent)
		}
		if err := sealed.Exec(ctx, tx, query, args...); err != nil || then == nil {
			return err
		}
		return then(tx)
	})
}
