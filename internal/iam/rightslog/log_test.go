package rightslog

import (
	"errors"
	"os"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

var (
	ann = auth.Principal{Org: "plant1", Kind: auth.User, ID: "ann"}
	bob = auth.Principal{Org: "plant1", Kind: auth.User, ID: "bob"}
)

// lead starts a leadership.
func lead(t *testing.T, db store.DB, setup string) *Log {
	l := New(db, setup)
	require.OK(t, l.Start(t.Context()))
	return l
}

func of(all ...auth.Principal) Change { return Change{Principals: all} }

func cursor(l *Log) catchup.Cursor { return catchup.Cursor{Told: l.Announced(), Newest: l.Newest()} }

// commit appends changes in one transaction of an organisation, and returns what announces the last.
func commit(t *testing.T, l *Log, changes ...Change) (announced func()) {
	require.OK(t, l.db.Update(store.ForOrg(t.Context(), "plant1"), func(tx *store.Tx) (err error) {
		for _, c := range changes {
			if announced, err = l.Append(t.Context(), tx, c); err != nil {
				return err
			}
		}
		return nil
	}))
	return announced
}

func remove(t *testing.T, l *Log, seq int64) {
	require.OK(t, l.db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return store.Exec(t.Context(), tx, `DELETE FROM rights_change WHERE seq = $1`, seq)
	}))
}

func TestPositionWaitsForAnnouncements(t *testing.T) {
	l := lead(t, dbtest.Open(t, t.TempDir()), "a")
	slow := commit(t, l, of(ann))
	commit(t, l, of())()
	changed, err := lead(t, l.db, "a").Since(t.Context(), cursor(l))
	require.OK(t, err)
	if !changed.Covers(ann) || changed.Covers(bob) {
		t.Errorf("before the announcement: %v", changed)
	}
	slow()
	changed, err = lead(t, l.db, "a").Since(t.Context(), cursor(l))
	if err != nil || len(changed) > 0 {
		t.Errorf("after it: %v, %v", changed, err)
	}
}

func TestIncompleteLog(t *testing.T) {
	db := dbtest.Open(t, t.TempDir())
	for _, c := range []struct {
		name  string
		want  error
		spoil func(*Log, *catchup.Cursor)
	}{
		{"several in one transaction", nil, func(l *Log, at *catchup.Cursor) {
			commit(t, l, of(ann), of(bob))
			*at = cursor(l)
		}},
		{"undone", nil, func(l *Log, at *catchup.Cursor) {
			_ = db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
				_, err := l.Append(t.Context(), tx, Change{Everyone: true})
				return errors.Join(err, errors.New("undo"))
			})
			commit(t, l, of(ann))()
			*at = cursor(l)
		}},
		{"everyone", errEveryone, func(l *Log, _ *catchup.Cursor) { commit(t, l, Change{Everyone: true}) }},
		{"too many", errEveryone, func(l *Log, _ *catchup.Cursor) { commit(t, l, of(make([]auth.Principal, entryBuckets+1)...)) }},
		{"trimmed", errPosition, func(l *Log, _ *catchup.Cursor) { commit(t, l, make([]Change, keptEntries)...) }},
		{"another setup in between", errSetup, func(*Log, *catchup.Cursor) { lead(t, db, "b") }},
		{"a gap", errPosition, func(l *Log, at *catchup.Cursor) {
			commit(t, l, of(ann), of(bob))
			remove(t, l, at.Told.Seq+1)
		}},
		{"restored, and the number repeats", errPosition, func(l *Log, at *catchup.Cursor) {
			commit(t, l, of(ann))()
			*at = cursor(l)
			remove(t, l, at.Told.Seq)
			commit(t, lead(t, db, "a"), of(bob))
		}},
		{"a grant depends on a lost commit", errPosition, func(l *Log, at *catchup.Cursor) {
			commit(t, l, of())
			*at = cursor(l)
			remove(t, l, at.Newest.Seq)
		}},
		{"a commit took effect unnoticed", errPosition, func(l *Log, at *catchup.Cursor) {
			commit(t, lead(t, db, "a"), of(ann))
			commit(t, l, of(bob))()
			*at = cursor(l)
		}},
	} {
		l := lead(t, db, "a")
		at := cursor(l)
		c.spoil(l, &at)
		if _, err := lead(t, db, "a").Since(t.Context(), at); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

// The stored form is fixed, and has no name for erasure to remove.
func TestStoredBuckets(t *testing.T) {
	l := lead(t, dbtest.Open(t, t.TempDir()), "a")
	commit(t, l, of(auth.Principal{Org: "plant1"}))
	got, err := store.Value[string](store.ForAll(t.Context()), l.db, `SELECT buckets FROM rights_change WHERE seq = 2`)
	if err != nil || got != "[11772151]" {
		t.Errorf("stored %q, %v", got, err)
	}
}
