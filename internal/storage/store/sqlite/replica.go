package sqlite

import (
	"context"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/migrations"
)

// A cluster replicates the statements that a transaction ran, with their arguments.
// Our SQL takes times and identifiers as arguments, so each copy gets the same result.

const (
	createApplied = `CREATE TABLE IF NOT EXISTS replica_applied (id INTEGER PRIMARY KEY, applied BIGINT NOT NULL)`
	getApplied    = `SELECT COALESCE(MAX(applied), 0) FROM replica_applied`
	setApplied    = `INSERT OR REPLACE INTO replica_applied VALUES (1, $1)`
)

// Propose replicates a change. It calls commit once a majority has the change, and
// returns nil only if commit did.
type Propose func(change []byte, commit func(index uint64) error) error

// ErrDiffers says that a replayed statement had another effect than on the leader.
var ErrDiffers = errors.New("this node's database differs from the leader's")

type proposeKey struct{}

// OpenReplica opens one node's copy of a replicated database. It leaves the schema
// as it is: migrations are replicated like any other change.
func OpenReplica(ctx context.Context, path string) (*DB, error) {
	db, err := open(ctx, path, nil)
	if err != nil {
		return nil, err
	}
	err = db.Update(ctx, func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, createApplied)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	_ = db.Scrub(ctx) // a node must start on a full disk, and the next start tries again
	return db, nil
}

// Lead brings the schema up to date, and returns the replica as a store whose
// updates go through propose. Closing that store leaves the replica open.
func (db *DB) Lead(ctx context.Context, propose Propose) (store.DB, error) {
	if err := db.begin(ctx); err != nil {
		return nil, err
	}
	defer func() { <-db.turn }()
	err := migrate(context.WithValue(ctx, proposeKey{}, propose), db.write, migrations.Files())
	return leading{db, propose, new(store.ChangeFeed), new(store.SharedCommits)}, errors.Join(explain(db.path, err), db.settle())
}

type leading struct {
	db      *DB
	propose Propose
	feed    *store.ChangeFeed // its own, so that the listeners end with the leadership
	shared  *store.SharedCommits
}

func (l leading) View(ctx context.Context, fn func(*store.Tx) error) error { return l.db.View(ctx, fn) }

func (l leading) Update(ctx context.Context, fn func(*store.Tx) error) error {
	return l.db.Update(context.WithValue(ctx, proposeKey{}, l.propose), l.feed.WithFeed(fn))
}

func (l leading) UseKeys(k store.Keys) { l.db.UseKeys(k) }

func (l leading) Changes() *store.ChangeFeed { return l.feed }

func (l leading) Shared() *store.SharedCommits { return l.shared }

func (leading) Close() error { return nil }

// Replay applies a change of the leader, unless the replica already includes that index.
func (db *DB) Replay(index uint64, change []byte) error {
	steps, err := parseSteps(change)
	if err != nil {
		return err
	}
	ctx := context.Background()
	return db.Update(ctx, func(tx *store.Tx) error {
		var applied uint64
		if err := tx.QueryRowContext(ctx, getApplied).Scan(&applied); err != nil || index <= applied {
			return err
		}
		for _, s := range steps {
			result, err := tx.ExecContext(ctx, s.Text, s.Args...)
			if err != nil {
				return err
			}
			if n, _ := result.RowsAffected(); s.Rows != uncounted && n != s.Rows {
				return fmt.Errorf("%w: %.60q changed %d rows, not %d", ErrDiffers, s.Text, n, s.Rows)
			}
		}
		_, err := tx.ExecContext(ctx, setApplied, int64(index))
		return err
	})
}

// Applied returns the index of the latest change that the replica includes.
func (db *DB) Applied(ctx context.Context) (index uint64, err error) {
	err = store.Row(ctx, db, getApplied).Scan(&index)
	return index, err
}

// CopyTo writes a consistent copy to a new file, without blocking updates.
func (db *DB) CopyTo(path string) error {
	if err := prepareFile(path); err != nil {
		return err
	}
	p, err := pool(db.path, 1, "_txlock", "deferred")
	if err != nil {
		return err
	}
	_, err = p.Exec(`VACUUM INTO $1`, path)
	if err = errors.Join(explain(path, err), p.Close()); err != nil {
		return err
	}
	// The first connection switches the copy to WAL mode. That changes its first page,
	// so it must come before Open takes the checksums.
	if p, err = pool(path, 1, "_txlock", "deferred"); err != nil {
		return err
	}
	return errors.Join(p.Ping(), p.Close())
}
