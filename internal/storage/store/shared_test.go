package store_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// A recordingDB notes the scope of each commit: its organisation, or "" for all.
type recordingDB struct {
	store.DB
	commits []string // UpdateShared makes one at a time
}

func (db *recordingDB) Update(ctx context.Context, fn func(*store.Tx) error) error {
	err := db.DB.Update(ctx, fn)
	if err == nil {
		org, _ := store.Scope(ctx)
		db.commits = append(db.commits, org)
	}
	return err
}

func TestUpdateShared(t *testing.T) {
	errOwn := errors.New("its own mistake")
	for name, test := range map[string]struct {
		writers, rows int
		failing       int  // this writer, counted from 1, fails after its write
		cancelFirst   bool // the writer that has opened the commit gives up
		commits       []string
		stored        int
	}{
		"one keeps its scope":            {writers: 1, rows: 1, commits: []string{"org1"}, stored: 1},
		"many share a commit":            {writers: 200, rows: 1, commits: []string{""}, stored: 200},
		"full commits take no more":      {writers: 5, rows: store.SharedRows / 2, commits: []string{"", "", "org5"}, stored: 5},
		"a failure is only its own":      {writers: 3, rows: 1, failing: 2, commits: []string{"org1", "org3"}, stored: 2},
		"a cancellation is only its own": {writers: 3, rows: 1, cancelFirst: true, commits: []string{"org2", "org3"}, stored: 2},
	} {
		t.Run(name, func(t *testing.T) {
			db := &recordingDB{DB: dbtest.OpenSQLite(t, t.TempDir())}
			err := db.DB.Update(t.Context(), func(tx *store.Tx) error { return store.Exec(t.Context(), tx, `CREATE TABLE written (n BIGINT)`) })
			require.OK(t, err)
			synctest.Test(t, func(t *testing.T) {
				first, cancel := context.WithCancel(t.Context())
				defer cancel()
				var writing sync.WaitGroup
				for n := 1; n <= test.writers; n++ {
					ctx := t.Context()
					var want error
					switch {
					case n == 1 && test.cancelFirst:
						ctx, want = first, context.Canceled
					case n == test.failing:
						want = errOwn
					}
					ctx = store.ForOrg(ctx, fmt.Sprint("org", n))
					writing.Go(func() {
						err := store.UpdateShared(ctx, db, test.rows, func(tx *store.Tx) error {
							return errors.Join(store.Exec(ctx, tx, `INSERT INTO written VALUES ($1)`, n), want)
						})
						if !errors.Is(err, want) {
							t.Errorf("writer %d: %v, want %v", n, err, want)
						}
					})
					synctest.Wait()
				}
				cancel()
				writing.Wait()
			})
			stored, err := store.Value[int](t.Context(), db, `SELECT COUNT(*) FROM written`)
			slices.Sort(db.commits)
			if err != nil || stored != test.stored || !slices.Equal(db.commits, test.commits) {
				t.Errorf("%d rows in the commits %q, %v; want %d in %q", stored, db.commits, err, test.stored, test.commits)
			}
		})
	}
}

func TestFullUpdateDoesNotWaitForOthers(t *testing.T) {
	db := dbtest.OpenSQLite(t, t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		err := store.UpdateShared(t.Context(), db, store.SharedRows, func(*store.Tx) error { return nil })
		if err != nil || time.Since(began) > 0 {
			t.Errorf("it returned %v after %v", err, time.Since(began))
		}
	})
}
