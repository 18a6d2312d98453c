package sqlite

import (
	"context"
	"errors"
	"fmt"
)

// maxRebuild is the size up to which Purge rebuilds the file. Nothing is written meanwhile, so a
// larger one would delay revocations.
const maxRebuild = 16 << 20

// Purge removes the rows of erased devices from the files of a running server. It empties the
// write-ahead log, and does what Scrub does if the file is small. It fails during a long read.
func (db *DB) Purge(ctx context.Context) error {
	if err := db.begin(ctx); err != nil {
		return err
	}
	defer func() { <-db.turn }()
	if err := db.lock(ctx); err != nil {
		return err
	}
	defer db.unlock()
	ctx = context.WithoutCancel(ctx)
	var size, timeout int64
	const state = `SELECT page_count * page_size, timeout FROM pragma_page_count, pragma_page_size, pragma_busy_timeout`
	if err := db.write.QueryRowContext(ctx, state).Scan(&size, &timeout); err != nil {
		return err
	}
	// Writers wait for as long as this waits for readers.
	if _, err := db.write.ExecContext(ctx, `PRAGMA busy_timeout = 100`); err != nil {
		return err
	}
	err := db.emptyLog(ctx)
	if err == nil && size <= maxRebuild {
		err = db.scrub(ctx)
	}
	_, restoreErr := db.write.ExecContext(ctx, fmt.Sprint(`PRAGMA busy_timeout = `, timeout))
	return explain(db.path, errors.Join(err, restoreErr))
}

// Purge is DB.Purge for the leader's own copy.
func (l leading) Purge(ctx context.Context) error { return l.db.Purge(ctx) }
