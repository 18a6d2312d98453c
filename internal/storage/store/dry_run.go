package store

import (
	"context"
	"errors"
	"fmt"
)

// ErrDryRun ends an update that would have been committed, had it not been part of a DryRun.
var ErrDryRun = errors.New("this was a dry run")

// A Statement is a write that a transaction has made.
type Statement struct {
	query string
	args  []any
}

// A DryRun tries one operation with its real code, and rolls its update back. The operation sees
// a failed update, so it changes nothing in memory either.
type DryRun struct {
	// Assume are the writes of earlier dry runs. They are repeated at the start of the transaction,
	// so that an operation can depend on them. Ordinary views never see them, and so no cache does.
	Assume []Statement

	// Passed says that the update ran to its end. Writes then holds the statements that it executed.
	Passed bool
	Writes []Statement
}

type dryRunKey struct{}

// Context returns a context in which no update is committed.
func (d *DryRun) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, dryRunKey{}, d)
}

// IsDryRun reports whether the transaction will be rolled back in any case.
func (t *Tx) IsDryRun() bool { return t.dryRun != nil }

// WithDryRun returns fn as a driver's Update must run it.
func WithDryRun(ctx context.Context, fn func(*Tx) error) func(*Tx) error {
	d, ok := ctx.Value(dryRunKey{}).(*DryRun)
	if !ok {
		return fn
	}
	return func(tx *Tx) error {
		for _, s := range d.Assume {
			if err := Exec(ctx, tx, s.query, s.args...); err != nil {
				return fmt.Errorf("repeat an earlier write of the dry run: %w", err)
			}
		}
		tx.dryRun, d.Writes = d, nil
		err := fn(tx)
		if err != nil && !errors.Is(err, ErrDryRun) {
			return err
		}
		d.Passed = true
		return ErrDryRun
	}
}

// Assuming returns a viewer of db that also sees what a dry run assumes. It is for the checks
// that precede an update. What it reads must not be cached.
func Assuming(db DB) Viewer { return assumingViewer{db} }

type assumingViewer struct{ db DB }

// View implements Viewer.
func (v assumingViewer) View(ctx context.Context, fn func(*Tx) error) error {
	d, ok := ctx.Value(dryRunKey{}).(*DryRun)
	if !ok || len(d.Assume) == 0 {
		return v.db.View(ctx, fn)
	}
	read := DryRun{Assume: d.Assume}
	err := v.db.Update(read.Context(ctx), fn)
	if read.Passed {
		return nil
	}
	return err
}

// IsDryRun reports whether ctx is that of a DryRun.
func IsDryRun(ctx context.Context) bool { return ctx.Value(dryRunKey{}) != nil }
