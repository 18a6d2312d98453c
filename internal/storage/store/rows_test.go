package store_test

import (
	"database/sql"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// above selects those of 0, 1 and 2 that are greater than its argument.
const above = `SELECT n FROM (SELECT 0 AS n UNION SELECT 1 UNION SELECT 2) t WHERE n > $1 ORDER BY n`

var errMissing = errors.New("missing")

// expect returns a check of a result and its error. It tells nil from empty.
func expect[T any](t *testing.T, want T, wantErr error) func(T, error) {
	return func(got T, err error) {
		t.Helper()
		if !reflect.DeepEqual(got, want) || !errors.Is(err, wantErr) {
			t.Errorf("got %#v, %v; want %#v, %v", got, err, want, wantErr)
		}
	}
}

func TestQueries(t *testing.T) {
	ctx, db := store.ForAll(t.Context()), dbtest.OpenSQLite(t, t.TempDir())
	fields := func(n *int) []any { return []any{n} }
	refuse := func(*int, store.Scanner) error { return errMissing }
	check := func(from store.Viewer) {
		expect(t, 1, nil)(store.Value[int](ctx, from, above, 0))
		expect(t, 0, sql.ErrNoRows)(store.Value[int](ctx, from, above, 2))
		expect(t, []int{1, 2}, nil)(store.Column[int](ctx, from, above, 0))
		expect(t, []int(nil), nil)(store.Column[int](ctx, from, above, 2))
		expect(t, []int{1, 2}, nil)(store.Collect(ctx, from, fields, above, 0))
		expect(t, []int{}, nil)(store.Collect(ctx, from, fields, above, 2))
		expect(t, []int(nil), errMissing)(store.List(ctx, from, refuse, above, 0))

		n, err := store.Value[int](ctx, from, above, 2)
		expect(t, 0, errMissing)(n, store.NoRow(err, errMissing))
		_, err = store.Column[int](ctx, from, `not SQL`)
		if store.NoRow(err, nil) == nil {
			t.Error("a failed query passes for a missing row")
		}
	}
	check(db)
	expect(t, "done", errMissing)(store.Read(ctx, db, func(tx *store.Tx) (string, error) {
		check(tx)
		return "done", errMissing
	}))
}

func TestStatements(t *testing.T) {
	ctx, db := store.ForAll(t.Context()), dbtest.OpenSQLite(t, t.TempDir())
	err := db.Update(ctx, func(tx *store.Tx) error {
		if err := store.Exec(ctx, tx, `CREATE TABLE numbers (n BIGINT)`); err != nil {
			return err
		}
		expect(t, int64(2), nil)(store.Affected(ctx, tx, `INSERT INTO numbers `+above, 0))
		expect(t, 2, nil)(store.Value[int](ctx, tx, `SELECT COUNT(*) FROM numbers`)) // before the commit
		for _, want := range []error{nil, errMissing} {
			res, err := tx.ExecContext(ctx, `DELETE FROM numbers WHERE n = 1`)
			if got := store.Found(res, err, errMissing); !errors.Is(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		return nil
	})
	require.OK(t, err)
}

func TestTimes(t *testing.T) {
	some := time.Date(2026, 1, 2, 3, 4, 5, 6000, time.UTC)
	for _, c := range []struct {
		into   func(*time.Time) sql.Scanner
		column any
		want   time.Time
	}{
		{store.Time, store.MicrosOrZero(some), some},
		{store.Time, store.MicrosOrZero(time.Time{}), time.Time{}},
		{store.Time, nil, time.Time{}},
		{store.UnixTime, some.UnixMicro(), some},
		{store.UnixTime, int64(0), time.Unix(0, 0).UTC()},
	} {
		got := time.Now()
		err := c.into(&got).Scan(c.column)
		expect(t, c.want, nil)(got, err)
	}
}
