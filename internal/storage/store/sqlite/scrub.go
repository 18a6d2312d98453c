package sqlite

import (
	"context"
	"errors"
	"fmt"
)

// Scrub rebuilds the file once, after package sealed has replaced clear text in it. SQLite zeroes
// what it frees, but rows that moved between pages leave copies behind, and so does the log.
// It needs as much free space as the file takes, and nothing is written meanwhile.
func (db *DB) Scrub(ctx context.Context) error {
	if err := db.begin(ctx); err != nil {
		return err
	}
	defer func() { <-db.turn }()
	if err := db.lock(ctx); err != nil {
		return err
	}
	defer db.unlock()
	if err := db.scrub(ctx); err != nil {
		return fmt.Errorf("rebuild the database: %w", explain(db.path, err))
	}
	return nil
}

func (db *DB) scrub(ctx context.Context) error {
	// user_version belongs to the file and is not replicated, so each node rebuilds its own.
	var scrubbed, tables, due int
	const state = `SELECT (SELECT user_version FROM pragma_user_version), (SELECT COUNT(*) FROM sqlite_master WHERE name = 'sealing_step')`
	err := db.write.QueryRowContext(ctx, state).Scan(&scrubbed, &tables)
	if err != nil || tables == 0 {
		return err
	}
	// It counts the upgrades that found clear text and have finished, so each is followed by one rebuild.
	const upgrades = `SELECT (SELECT COUNT(*) / 2 FROM sealing_step WHERE name IN ('found clear text', 'done')) +
		(SELECT COUNT(*) / 2 FROM sealing_step WHERE name IN ('found clear URLs', 'URLs done'))`
	err = db.write.QueryRowContext(ctx, upgrades).Scan(&due)
	if err != nil || scrubbed >= due {
		return err
	}
	if err := db.emptyLog(ctx); err != nil {
		return err
	}
	_, err = db.write.ExecContext(ctx, `VACUUM`)
	// After a failure too, since the log may have taken all free space.
	if err := errors.Join(err, db.emptyLog(ctx)); err != nil {
		return err
	}
	if _, err := db.write.ExecContext(ctx, fmt.Sprint(`PRAGMA user_version = `, due)); err != nil {
		return err
	}
	return db.settle()
}

// emptyLog moves the log into the file and truncates it.
func (db *DB) emptyLog(ctx context.Context) error {
	if err := db.settle(); err != nil {
		return err
	}
	var busy, frames, moved int
	if err := db.write.QueryRowContext(ctx, `PRAGMA wal_checkpoint(TRUNCATE)`).Scan(&busy, &frames, &moved); err != nil {
		return err
	}
	if busy != 0 {
		return errors.New("the database is being read")
	}
	return nil
}

// Scrub is DB.Scrub for the leader's own copy.
func (l leading) Scrub(ctx context.Context) error { return l.db.Scrub(ctx) }
