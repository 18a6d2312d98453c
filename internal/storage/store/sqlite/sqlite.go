// Package sqlite keeps the control plane's state in one SQLite file.
//
// It keeps the promises of store.DB with a write-ahead log that is synced at
// every commit. There is one writer; readers never wait for it. The file and
// its neighbours are for their owner only. What is in the file is not
// encrypted: columns that need it are sealed by those who write them. Open
// verifies every page against a checksum (sums.go).
package sqlite

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"modernc.org/sqlite"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/ballast"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/migrations"
)

const (
	readers  = 4
	turnWait = 30 * time.Second // for the writer; longer means that somebody holds it for good
	busyWait = 5 * time.Second  // for the writer of another process
)

// A DB is a store.DB in a SQLite file.
type DB struct {
	store.KeyHolder
	store.ChangeFeed
	store.SharedCommits

	path   string
	turn   chan struct{} // one token: held by the update that runs
	write  *sql.DB
	read   *sql.DB
	waitAt time.Duration

	verdict  Verdict
	reserve  *ballast.Reserve // nil: there is none
	sums     *os.File
	followed position                     // guarded by turn
	failed   atomic.Pointer[writeFailure] // see CheckWrites
	closing  sync.Once
}

// Open opens the database in the file path, creates it if it is not there, and
// brings its schema up to date. It refuses a file of a newer KeepMQ, and one with
// damage that it cannot repair.
func Open(ctx context.Context, path string) (*DB, error) {
	return open(ctx, path, migrations.Files())
}

func open(ctx context.Context, path string, steps fs.FS) (*DB, error) {
	if err := prepareFile(path); err != nil {
		return nil, fmt.Errorf("open database %s: %w", path, err)
	}
	db := &DB{path: path, turn: make(chan struct{}, 1), waitAt: turnWait}
	var err error
	if db.write, err = pool(path, 1, "_txlock", "immediate"); err != nil {
		return nil, fmt.Errorf("open database %s: %w", path, err)
	}
	if db.read, err = pool(path, readers, "_pragma", "query_only(1)"); err != nil {
		_ = db.write.Close()
		return nil, fmt.Errorf("open database %s: %w", path, err)
	}
	if err := db.start(ctx, steps); err != nil {
		return nil, fmt.Errorf("open database %s: %w", path, err)
	}
	return db, nil
}

// start verifies the files before SQLite reads them, then migrates. It closes db if it fails.
func (db *DB) start(ctx context.Context, steps fs.FS) (err error) {
	defer func() {
		if err != nil {
			_ = db.closeFiles()
		}
	}()
	if db.sums, err = os.OpenFile(db.path+SumsSuffix, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return unopened(db.path, err)
	}
	if err := db.lock(ctx); err != nil {
		return err
	}
	if db.verdict, err = Verify(db.path); err == nil {
		err = db.verdict.repair(db.path)
	}
	if err == nil && db.verdict.Unchecked {
		err = db.adopt(ctx, db.verdict.pages)
	}
	if err != nil {
		return err
	}
	db.verdict.pages, db.verdict.fixes = nil, nil
	if steps != nil {
		err = explain(db.path, migrate(ctx, db.write, steps))
	}
	if err = errors.Join(err, db.settle()); err == nil {
		db.unlock()
	}
	return err
}

// settle makes the checksums durable, as they must be before the last connection
// closes and SQLite empties its log. Checksums that cannot be kept up are discarded.
func (db *DB) settle() error {
	_, err := db.follow()
	for noSpace(err) && db.reserve != nil && db.reserve.Release(true) {
		_, err = db.follow()
	}
	if noSpace(err) {
		return errors.Join(err, db.sums.Truncate(0))
	}
	return errors.Join(err, db.sums.Sync())
}

// Verdict returns what Open found in the files.
func (db *DB) Verdict() Verdict { return db.verdict }

// prepareFile makes sure that the file is there and for its owner only, before
// SQLite would create it with the mode that the process has by default. The
// write-ahead log gets the same mode.
func prepareFile(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return unopened(path, err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" {
		if err := f.Chmod(0o600); err != nil {
			return errs.Wrap(errs.Unavailable, err, "the database file can be read by other users, and its mode could not be changed; run: chmod 600 "+path)
		}
	}
	if info.Size() > 0 || runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(filepath.Dir(path)) // a new file: its name must survive a crash too
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func unopened(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission) || readOnly(err):
		return errs.Wrap(errs.Unavailable, err, "the database "+path+" cannot be written; make the file and its folder writable for the user that runs KeepMQ")
	case errors.Is(err, fs.ErrNotExist):
		return errs.Wrap(errs.Unavailable, err, "the folder "+filepath.Dir(path)+" does not exist; create it first")
	case noSpace(err):
		return errs.Wrap(errs.Unavailable, err, fullDisk)
	}
	return err
}

// pool returns connections to the file with the settings that every connection
// needs, and one setting more.
func pool(path string, size int, key, value string) (*sql.DB, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	q := url.Values{
		"_dqs": {"0"},
		"_pragma": {
			fmt.Sprintf("busy_timeout(%d)", busyWait.Milliseconds()),
			"journal_mode(WAL)", "synchronous(FULL)", "foreign_keys(1)", "trusted_schema(0)",
			"secure_delete(1)",      // a shredded key must not stay in a free page
			"wal_autocheckpoint(0)", // the checksums must be synced first
			"cache_spill(8192)",     // a full disk shows at the commit, when the priority is known
		},
	}
	q.Add(key, value)
	u := url.URL{Scheme: "file", Path: filepath.ToSlash(abs), RawQuery: q.Encode()}
	c, err := sqlite.NewConnector(u.String())
	if err != nil {
		return nil, err
	}
	p := sql.OpenDB(connector{c})
	p.SetMaxOpenConns(size)
	p.SetMaxIdleConns(size)
	return p, nil
}

// View implements store.DB.
func (db *DB) View(ctx context.Context, fn func(*store.Tx) error) error {
	return explain(db.path, store.Transact(ctx, db.read, &sql.TxOptions{ReadOnly: true}, db.WithKeys(fn)))
}

// Update implements store.DB. SQLite has one writer, so only a full disk causes a retry.
func (db *DB) Update(ctx context.Context, fn func(*store.Tx) error) error {
	if err := db.begin(ctx); err != nil {
		return err
	}
	defer func() { <-db.turn }()
	if err := db.lock(ctx); err != nil {
		return err
	}
	defer db.unlock()
	if err := db.updateWithReserve(ctx, store.WithDryRun(ctx, fn)); err != nil {
		if c := code(err); c == codeIO || c == codeReadOnly {
			db.noteFailure(err)
		}
		return err
	}
	db.noteFailure(db.checkpoint(checkpointFrames)) // the commit stands, and the next one catches up
	return nil
}

func (db *DB) update(ctx context.Context, fn func(*store.Tx) error) error {
	conn, err := db.write.Conn(ctx)
	if err != nil {
		return explain(db.path, fmt.Errorf("take the writing connection: %w", err))
	}
	defer conn.Close()
	clean := false
	defer func() {
		if !clean { // an error, or a panic of fn
			abandon(conn)
		}
	}()
	err = store.Transact(ctx, conn, nil, db.WithKeys(db.WithFeed(fn)))
	clean = err == nil
	return explain(db.path, err)
}

// abandon makes sure that no transaction stays open on conn, which is the only
// one that writes: where the rollback did not succeed either, as on a failing
// disk, the connection is given up and the next update opens another.
func abandon(conn *sql.Conn) {
	_, err := conn.ExecContext(context.Background(), "ROLLBACK")
	if err == nil || code(err) == codeError { // "no transaction is active"
		return
	}
	_ = conn.Raw(func(any) error { return driver.ErrBadConn })
}

// begin takes the writer's turn. The wait is bounded so that an update inside an
// update, which would wait for itself, is an error and not a standstill.
func (db *DB) begin(ctx context.Context) error {
	select {
	case db.turn <- struct{}{}:
		return nil
	default:
	}
	limit := time.NewTimer(db.waitAt)
	defer limit.Stop()
	select {
	case db.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for the writer: %w", ctx.Err())
	case <-limit.C:
		return errs.E(errs.Unavailable, "the database is busy; try again")
	}
}

// Close implements store.DB. The last one to close a file also empties its
// write-ahead log.
func (db *DB) Close() (err error) {
	db.closing.Do(func() {
		db.turn <- struct{}{}
		defer func() { <-db.turn }()
		if err = db.lock(context.Background()); err == nil {
			err = db.settle()
		}
		err = errors.Join(err, db.closeFiles())
	})
	return err
}

func (db *DB) closeFiles() error {
	return errors.Join(db.read.Close(), db.write.Close(), db.sums.Close())
}
