package sqlite

import (
	"context"
	"errors"
	"fmt"
)

// Scrub rebuilds the file once, after package sealed has replaced clear text in it, and after
// devices were erased. SQLite zeroes what it frees, but rows that moved between pages leave copies
// behind, and so does the log.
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
	had, due, err := db.scrubMarks(ctx)
	if err != nil || had == due {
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

// scrubMarks returns the mark for which the file was last rebuilt, and the mark that is due. Bit 0 stands for the
// sealing of personal data, bit 1 for the sealing of URLs, and the other bits for the time of the last erasure,
// plus one for the sealing of devices' details.
// The mark is kept in user_version, which is not replicated, so each node rebuilds its own file.
func (db *DB) scrubMarks(ctx context.Context) (had, due int64, err error) {
	var hasSteps, hasTombstones bool
	const state = `SELECT user_version, EXISTS (SELECT 1 FROM sqlite_master WHERE name = 'sealing_step'),
		EXISTS (SELECT 1 FROM sqlite_master WHERE name = 'device_tombstone') FROM pragma_user_version`
	err = db.write.QueryRowContext(ctx, state).Scan(&had, &hasSteps, &hasTombstones)
	if err != nil || !hasSteps {
		return 0, 0, err
	}
	query := `SELECT (SELECT COUNT(*) = 2 FROM sealing_step WHERE name IN ('found clear text', 'done'))`
	if hasTombstones {
		query += ` + 2 * (SELECT COUNT(*) = 2 FROM sealing_step WHERE name IN ('found clear URLs', 'URLs done'))
			+ 4 * (SELECT COALESCE(MAX(erased_at), 0) % 500000000 FROM device_tombstone)
			+ 4 * (SELECT COUNT(*) = 2 FROM sealing_step WHERE name IN ('found clear details', 'details done'))`
	}
	err = db.write.QueryRowContext(ctx, query).Scan(&due)
	return had, due | had&1, err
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
