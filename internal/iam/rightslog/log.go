// Package rightslog keeps a cluster's latest changes of rights in the database, so that a new
// leader can tell each node which of its clients to check again.
//
// An entry commits with its change, or before it. Its number is one above the highest in the
// table, and a store runs one update at a time, so the numbers have no gaps and are in commit order.
package rightslog

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	keptEntries  = 1024
	entryBuckets = 4096 // a change of more principals counts as one of everybody
)

// A Change says whose rights a transaction may change.
type Change struct {
	Principals []auth.Principal
	Everyone   bool
}

// A Log is the log as one leadership sees it.
type Log struct {
	db    store.DB
	setup string

	mu        sync.Mutex // guards the fields below, and the entries
	announced catchup.Position
	newest    catchup.Position
	waiting   []*entry  // the committed entries after announced, in order
	writer    *store.Tx // the latest transaction that appended
	uncertain bool      // see Distrust
}

type entry struct {
	at        catchup.Position
	announced bool
}

// New returns the log in db. setup is a digest of all that grants depend on outside the database.
// Call Start before any change.
func New(db store.DB, setup string) *Log { return &Log{db: db, setup: setup} }

// Start finds the end of the log. After an error the log still records changes, but gives out no positions.
func (l *Log) Start(ctx context.Context) error {
	err := l.start(store.ForAll(ctx))
	if err != nil {
		l.Distrust()
	}
	return err
}

func (l *Log) start(ctx context.Context) error {
	last, setup, err := Last(ctx, l.db)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.announced, l.newest = last, last
	l.mu.Unlock()
	if setup == l.setup {
		return nil
	}
	// A position must be that of an entry with this leader's setup.
	return l.db.Update(ctx, func(tx *store.Tx) error {
		announced, err := l.Append(ctx, tx, Change{Everyone: true})
		if err != nil {
			return err
		}
		tx.OnCommit(announced)
		return nil
	})
}

// Last returns the position and the setup of the newest entry in db, which may be a replica. Both are zero if there is none.
func Last(ctx context.Context, db store.Viewer) (at catchup.Position, setup string, err error) {
	err = db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		at, setup, err = readLast(ctx, tx)
		return err
	})
	return at, setup, err
}

func readLast(ctx context.Context, tx *store.Tx) (at catchup.Position, setup string, err error) {
	const q = `SELECT seq, tag, setup FROM rights_change ORDER BY seq DESC LIMIT 1`
	err = tx.QueryRowContext(ctx, q).Scan(&at.Seq, &at.Tag, &setup)
	if errors.Is(err, sql.ErrNoRows) {
		return at, "", nil
	}
	return at, setup, errs.While("read the last change of rights", err)
}

// Append records c in tx, and drops the oldest entry. Call announced after the commit, once the
// change is in the feed. Until then, Announced stays before this entry.
func (l *Log) Append(ctx context.Context, tx *store.Tx, c Change) (announced func(), err error) {
	last, _, err := readLast(ctx, tx)
	if err != nil {
		return nil, err
	}
	l.checkLast(tx, last)
	if len(c.Principals) > entryBuckets {
		c = Change{Everyone: true}
	}
	buckets := make([]catchup.Bucket, len(c.Principals))
	for i, p := range c.Principals {
		buckets[i] = catchup.BucketOf(p)
	}
	encoded, err := json.Marshal(buckets)
	if err != nil {
		return nil, errs.While("encode a change of rights", err)
	}
	e := &entry{at: catchup.Position{Seq: last.Seq + 1, Tag: rand.Int64()}}
	const insert = `INSERT INTO rights_change (seq, tag, setup, everyone, buckets) VALUES ($1, $2, $3, $4, $5)`
	if err := store.Exec(ctx, tx, insert, e.at.Seq, e.at.Tag, l.setup, c.Everyone, string(encoded)); err != nil {
		return nil, errs.While("record a change of rights", err)
	}
	if err := store.Exec(ctx, tx, `DELETE FROM rights_change WHERE seq <= $1`, e.at.Seq-keptEntries); err != nil {
		return nil, errs.While("drop old changes of rights", err)
	}
	tx.OnCommit(func() { l.noteCommitted(e) })
	return func() { l.noteAnnounced(e) }, nil
}

// checkLast distrusts a log that does not end with the last known commit. That happens if a commit
// reported an error and took effect anyway, perhaps only after it was announced.
func (l *Log) checkLast(tx *store.Tx, last catchup.Position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if tx != l.writer && last != l.newest {
		l.uncertain = true
	}
	l.writer = tx
}

func (l *Log) noteCommitted(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newest = e.at
	l.waiting = append(l.waiting, e)
}

func (l *Log) noteAnnounced(e *entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.announced = true
	for len(l.waiting) > 0 && l.waiting[0].announced {
		l.announced = l.waiting[0].at
		l.waiting = l.waiting[1:]
	}
}

// Distrust says that a change may have taken effect without an announcement. This leadership then
// gives out no more positions, so each node checks all its clients with its next link.
func (l *Log) Distrust() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uncertain = true
}

// Announced returns the position up to which every change is committed and announced.
func (l *Log) Announced() catchup.Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.uncertain {
		return catchup.Position{}
	}
	return l.announced
}

// Newest implements catchup.Log.
func (l *Log) Newest() catchup.Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.newest
}
