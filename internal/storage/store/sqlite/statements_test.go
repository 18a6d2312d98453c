package sqlite

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// A statement that is kept ready can be used while it is being read, after the schema
// has changed, after it has failed, and when there are more of them than are kept.
func TestStatements(t *testing.T) {
	ctx := t.Context()
	db, err := Open(ctx, filepath.Join(t.TempDir(), "a.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	exec := func(tx *store.Tx, q string, args ...any) {
		t.Helper()
		if _, err := tx.ExecContext(ctx, q, args...); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
	const insert, all = `INSERT INTO pair (a, b) VALUES ($1, $2)`, `SELECT * FROM pair WHERE a >= $1 ORDER BY a`
	columns := func(tx *store.Tx) int {
		t.Helper()
		rows, err := tx.QueryContext(ctx, all, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		names, err := rows.Columns()
		if err := errors.Join(err, rows.Err()); err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	err = db.Update(ctx, func(tx *store.Tx) error {
		exec(tx, `CREATE TABLE pair (a BIGINT NOT NULL, b TEXT, CONSTRAINT pair_pk PRIMARY KEY (a))`)
		for i := range 3 {
			exec(tx, insert, i, fmt.Sprint(i))
		}
		if _, err := tx.ExecContext(ctx, insert, 1, "again"); !store.IsUnique(err) {
			t.Errorf("twice the same key: %v", err)
		}
		exec(tx, insert, 3, nil)
		outer, err := tx.QueryContext(ctx, all, 0)
		if err != nil {
			return err
		}
		defer outer.Close()
		seen := ""
		for outer.Next() {
			var a, first int
			var b any
			if err := outer.Scan(&a, &b); err != nil {
				return err
			}
			if err := tx.QueryRowContext(ctx, all, a).Scan(&first, &b); err != nil {
				return err
			}
			seen += fmt.Sprintf("%v %v %v;", a, first, b)
		}
		if want := "0 0 0;1 1 1;2 2 2;3 3 <nil>;"; seen != want {
			t.Errorf("read while reading: %q, want %q", seen, want)
		}
		return outer.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	for want := 2; want <= 3; want++ {
		for _, in := range []func(func(*store.Tx) error) error{
			func(fn func(*store.Tx) error) error { return db.View(ctx, fn) }, func(fn func(*store.Tx) error) error { return db.Update(ctx, fn) },
		} {
			err := in(func(tx *store.Tx) error {
				if got := columns(tx); got != want {
					t.Errorf("%d columns, want %d", got, want)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if want == 2 {
			err = db.Update(ctx, func(tx *store.Tx) error { exec(tx, `ALTER TABLE pair ADD COLUMN c TEXT`); return nil })
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	err = db.Update(ctx, func(tx *store.Tx) error {
		for i := range 3 * maxReady {
			exec(tx, fmt.Sprintf(`UPDATE pair SET b = 'x' WHERE a = %d`, i))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
