package sqlite

import (
	"context"
	"fmt"
	"time"
)

// failureShownFor is how long CheckWrites reports a failed write before it tries one itself.
const failureShownFor = 5 * time.Second

// A writeFailure is the latest error of the disk.
type writeFailure struct {
	err error
	at  time.Time
}

// noteFailure remembers an error of a write. A full disk is left to the code that monitors the disk.
//
// SQLite needs no reopening after a failed write. It rolls the transaction back, and writes the next one over it in the log.
// A checkpoint that has failed copies all its pages again.
func (db *DB) noteFailure(err error) {
	if err != nil && !IsFull(err) && !noSpace(err) && !busy(err) {
		db.failed.Store(&writeFailure{err, time.Now()})
	}
}

// CheckWrites returns an error if a write has just failed, and from then on until one succeeds again. While all is well it does nothing.
func (db *DB) CheckWrites(ctx context.Context) error {
	failed := db.failed.Load()
	if failed == nil {
		return nil
	}
	if time.Since(failed.at) < failureShownFor {
		return failed.err
	}
	if err := db.tryWriting(ctx); err != nil {
		return err
	}
	db.failed.CompareAndSwap(failed, nil)
	return nil
}

// tryWriting writes to each of the database's files, and changes nothing.
func (db *DB) tryWriting(ctx context.Context) error {
	if err := db.begin(ctx); err != nil {
		return err
	}
	defer func() { <-db.turn }()
	if err := db.lock(ctx); err != nil {
		return err
	}
	defer db.unlock()
	var version int64
	if err := db.write.QueryRowContext(ctx, `PRAGMA user_version`).Scan(&version); err != nil {
		return explain(db.path, err)
	}
	if _, err := db.write.ExecContext(ctx, fmt.Sprintf(`PRAGMA user_version = %d`, version)); err != nil {
		return explain(db.path, err)
	}
	return explain(db.path, db.checkpoint(1))
}
