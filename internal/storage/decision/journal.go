package decision

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Entry is the latest decision about one row. Its JSON is stored in the places of backups.
type Entry struct {
	ID
	Row     string // see HexSuffix
	Deleted bool   `json:",omitempty"`
	Until   int64  `json:",omitempty"` // the value of Rule.Until
	// At orders the entries of one row. A trigger must give the same result on every node, and so has no clock: it stores 0,
	// which Stamp replaces by the time in Unix microseconds, or by a higher number if the clock is behind an earlier stamp.
	At int64
}

// An ID names the row of an Entry.
type ID struct {
	Org   string `json:",omitempty"` // "" if its rule is OfServer
	Table string
	Name  string
}

// Expired reports whether the entry's row has no effect any more, so that a restore need not know of it.
func (e Entry) Expired(now time.Time) bool { return e.Until != 0 && e.Until < now.UnixMicro() }

// A journalTable is one of the two tables of the journal. They differ only in their first column: PostgreSQL
// would keep an organisation's transactions from a row whose column org is not theirs.
type journalTable struct{ table, owner string }

var (
	ofOrgs   = journalTable{"decision", "org"}
	ofServer = journalTable{"server_decision", "owner"}
)

func tableOf(org string) journalTable {
	if org == "" {
		return ofServer
	}
	return ofOrgs
}

func (s journalTable) read(ctx context.Context, from store.Viewer, rest string, args ...any) ([]Entry, error) {
	fields := func(e *Entry) []any { return []any{&e.Org, &e.Table, &e.Name, &e.Row, &e.Deleted, &e.Until, &e.At} }
	q := `SELECT ` + s.owner + `, subject, name, content, deleted, until_at, decided_at FROM ` + s.table + ` WHERE ` + rest
	all, err := store.Collect(ctx, from, fields, q, args...)
	if err != nil {
		return nil, fmt.Errorf("read decisions: %w", err)
	}
	return all, nil
}

func readBoth(ctx context.Context, tx *store.Tx, rest string, args ...any) ([]Entry, error) {
	first, err := ofServer.read(ctx, tx, rest, args...)
	if err != nil {
		return nil, err
	}
	second, err := ofOrgs.read(ctx, tx, rest, args...)
	return append(first, second...), err
}

// Write stores entries, each in the place of the one about the same row. Their organisations must exist.
func Write(ctx context.Context, tx *store.Tx, entries []Entry) error {
	for _, e := range entries {
		s := tableOf(e.Org)
		q := `INSERT INTO ` + s.table + ` (` + s.owner + `, subject, name, content, deleted, until_at, decided_at) VALUES ($1, $2, $3, $4, $5, $6, $7)
			ON CONFLICT (` + s.owner + `, subject, name) DO UPDATE
			SET content = excluded.content, deleted = excluded.deleted, until_at = excluded.until_at, decided_at = excluded.decided_at`
		if err := store.Exec(ctx, tx, q, e.Org, e.Table, e.Name, e.Row, e.Deleted, e.Until, e.At); err != nil {
			return fmt.Errorf("store a decision: %w", err)
		}
	}
	return nil
}

// A Journal has the latest entry about each row.
type Journal map[ID]Entry

// Read returns the journal of one organisation, or with "" of the whole server. Entries without a stamp are later than all others
// of the database. They get the time at, if that is later too. With the zero time they are as late as the latest stamp.
func Read(ctx context.Context, tx *store.Tx, org string, at time.Time) (Journal, error) {
	latest, err := Latest(ctx, tx)
	if err != nil {
		return nil, err
	}
	if !at.IsZero() {
		latest = max(latest+1, at.UnixMicro())
	}
	var entries []Entry
	if org == "" {
		entries, err = readBoth(ctx, tx, `TRUE`)
	} else {
		entries, err = ofOrgs.read(ctx, tx, `org = $1`, org)
	}
	j := Journal{}
	for _, e := range entries {
		e.At = cmp.Or(e.At, latest)
		j[e.ID] = e
	}
	return j, err
}

// Add adds the entries that are later than the journal's own.
func (j Journal) Add(entries []Entry) {
	for _, e := range entries {
		if known, found := j[e.ID]; !found || e.At > known.At {
			j[e.ID] = e
		}
	}
}

// Entries returns all entries, in the order of their names.
func (j Journal) Entries() []Entry {
	return slices.SortedFunc(maps.Values(j), func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Org, b.Org), cmp.Compare(a.Table, b.Table), cmp.Compare(a.Name, b.Name))
	})
}

// After returns the entries that are later than those of other, and have not expired.
func (j Journal) After(other Journal, now time.Time) []Entry {
	return slices.DeleteFunc(j.Entries(), func(e Entry) bool {
		known, found := other[e.ID]
		return found && known.At >= e.At || e.Expired(now)
	})
}

// Latest returns the highest stamp, or 0.
func Latest(ctx context.Context, from store.Viewer) (int64, error) {
	const q = `SELECT MAX(latest) FROM (SELECT COALESCE(MAX(decided_at), 0) AS latest FROM decision
		UNION ALL SELECT COALESCE(MAX(decided_at), 0) FROM server_decision) AS each_table`
	return store.Value[int64](ctx, from, q)
}

// AnyAfter reports whether an entry has no stamp, or one above after.
func AnyAfter(ctx context.Context, from store.Viewer, after int64) (bool, error) {
	return store.Read(ctx, from, func(tx *store.Tx) (bool, error) {
		entries, err := readBoth(ctx, tx, `decided_at = 0 OR decided_at > $1 LIMIT 1`, after)
		return len(entries) > 0, err
	})
}

// stampBatch is how many entries of each table share a transaction and a stamp.
const stampBatch = 1000

// Stamp gives all new entries a stamp that is above every earlier one, and above floor.
func Stamp(ctx context.Context, db store.DB, floor int64) error {
	const waiting = `SELECT EXISTS (SELECT 1 FROM decision WHERE decided_at = 0) OR EXISTS (SELECT 1 FROM server_decision WHERE decided_at = 0)`
	ctx = store.ForAll(ctx)
	for {
		found, err := store.Value[bool](ctx, db, waiting)
		if err != nil || !found {
			return err
		}
		if err := db.Update(ctx, func(tx *store.Tx) error { return stampSome(ctx, tx, floor) }); err != nil {
			return fmt.Errorf("stamp decisions: %w", err)
		}
	}
}

func stampSome(ctx context.Context, tx *store.Tx, floor int64) error {
	tx.Raise(store.Urgent) // as revocations are
	latest, err := Latest(ctx, tx)
	if err != nil {
		return err
	}
	at := max(time.Now().UnixMicro(), latest+1, floor+1)
	for _, s := range []journalTable{ofServer, ofOrgs} {
		q := fmt.Sprintf(`UPDATE %[1]s SET decided_at = $1 WHERE (%[2]s, subject, name) IN
			(SELECT %[2]s, subject, name FROM %[1]s WHERE decided_at = 0 ORDER BY decided_at, %[2]s, subject, name LIMIT $2)`, s.table, s.owner)
		if err := store.Exec(ctx, tx, q, at, stampBatch); err != nil {
			return err
		}
	}
	return nil
}

// Page returns the entries with the next stamps above after: about limit of them, or all if there are fewer. upTo is their highest stamp.
func Page(ctx context.Context, tx *store.Tx, after int64, limit int) (entries []Entry, upTo int64, err error) {
	const end = `SELECT COALESCE(MAX(decided_at), $1) FROM (SELECT decided_at FROM decision WHERE decided_at > $1
		UNION ALL SELECT decided_at FROM server_decision WHERE decided_at > $1 ORDER BY decided_at LIMIT $2) AS page`
	upTo, err = store.Value[int64](ctx, tx, end, after, limit)
	if err != nil {
		return nil, 0, err
	}
	entries, err = readBoth(ctx, tx, `decided_at > $1 AND decided_at <= $2`, after, upTo)
	return entries, upTo, err
}

// Since returns the entries of an organisation that have no stamp, or one above after.
func Since(ctx context.Context, tx *store.Tx, org string, after int64) ([]Entry, error) {
	return ofOrgs.read(ctx, tx, `org = $1 AND (decided_at = 0 OR decided_at > $2)`, org, after)
}

// Prune removes the entries that have expired.
func Prune(ctx context.Context, db store.DB, now time.Time) error {
	ctx = store.ForAll(ctx)
	for _, s := range []journalTable{ofServer, ofOrgs} {
		expired := fmt.Sprintf(`SELECT %[2]s, subject, name FROM %[1]s WHERE until_at > 0 AND until_at < $1
			ORDER BY until_at, %[2]s, subject, name LIMIT $2`, s.table, s.owner)
		remove := func(tx *store.Tx) error {
			return store.Exec(ctx, tx, `DELETE FROM `+s.table+` WHERE (`+s.owner+`, subject, name) IN (`+expired+`)`, now.UnixMicro(), stampBatch)
		}
		for {
			found, err := store.Value[bool](ctx, db, `SELECT EXISTS (`+expired+`)`, now.UnixMicro(), 1)
			if err != nil {
				return err
			}
			if !found {
				break
			}
			if err := db.Update(ctx, remove); err != nil {
				return fmt.Errorf("remove expired decisions: %w", err)
			}
		}
	}
	return nil
}

// WasDeleted reports whether the last decision about a row was to delete it. org is "" for a rule that is OfServer.
func WasDeleted(ctx context.Context, from store.Viewer, org, table string, key ...string) (bool, error) {
	s := tableOf(org)
	q := `SELECT EXISTS (SELECT 1 FROM ` + s.table + ` WHERE ` + s.owner + ` = $1 AND subject = $2 AND name = $3 AND deleted)`
	return store.Value[bool](ctx, from, q, org, table, strings.Join(key, Separator))
}

// Unrecorded runs fn, whose changes are no decisions: they copy rows, or repeat decisions. The triggers do nothing while
// decision_pause has a row, which no other transaction ever sees. After an error, tx must be rolled back.
func Unrecorded(ctx context.Context, tx *store.Tx, fn func() error) error {
	paused, err := store.Affected(ctx, tx, `INSERT INTO decision_pause (id) VALUES (1) ON CONFLICT DO NOTHING`)
	if err != nil {
		return err
	}
	if err := fn(); err != nil || paused == 0 { // without a row of its own, this call is inside another
		return err
	}
	return store.Exec(ctx, tx, `DELETE FROM decision_pause`)
}
