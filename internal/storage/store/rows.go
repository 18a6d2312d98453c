package store

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A Viewer is what a query reads from: a Tx, or a DB, which gives the query a transaction of its own
// in the scope of its context. Inside a transaction, always pass the Tx.
type Viewer interface {
	View(ctx context.Context, fn func(*Tx) error) error
}

// View calls fn with t, and so makes a transaction a Viewer.
func (t *Tx) View(_ context.Context, fn func(*Tx) error) error { return fn(t) }

// Read is View for a function with a result.
func Read[T any](ctx context.Context, from Viewer, fn func(*Tx) (T, error)) (T, error) {
	var result T
	err := from.View(ctx, func(tx *Tx) (err error) {
		result, err = fn(tx)
		return err
	})
	return result, err
}

// A Scanner is a row to be read.
type Scanner interface{ Scan(dest ...any) error }

// ScanFunc makes a Scanner of a function.
type ScanFunc func(dest ...any) error

// Scan calls f.
func (f ScanFunc) Scan(dest ...any) error { return f(dest...) }

// Row returns the first row of a query. Its Scan runs the query, and returns sql.ErrNoRows if there is none.
func Row(ctx context.Context, from Viewer, query string, args ...any) Scanner {
	return ScanFunc(func(dest ...any) error {
		return from.View(ctx, func(tx *Tx) error { return tx.QueryRowContext(ctx, query, args...).Scan(dest...) })
	})
}

// Value returns the only column of a query's first row, or sql.ErrNoRows.
func Value[T any](ctx context.Context, from Viewer, query string, args ...any) (T, error) {
	var value T
	err := Row(ctx, from, query, args...).Scan(&value)
	return value, err
}

// NoRow turns sql.ErrNoRows into missing, which is nil if the row is optional.
func NoRow(err, missing error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return missing
	}
	return errs.While("read row", err)
}

// Each runs a query and calls do with every row. do must not run another query.
func Each(ctx context.Context, from Viewer, do func(*sql.Rows) error, query string, args ...any) error {
	return from.View(ctx, func(tx *Tx) error {
		rows, err := tx.QueryContext(ctx, query, args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			if err := do(rows); err != nil {
				return err
			}
		}
		return rows.Err()
	})
}

// keysAtOnce is the length of the lists that EachIn sends.
const keysAtOnce = 64

// EachIn is Each for a query that ends with IN, to which it adds a list of keys. The lists are split and
// padded to one length, so that one prepared statement serves them all. A repeated key may repeat its rows.
func EachIn(ctx context.Context, from Viewer, do func(*sql.Rows) error, query string, keys []string, args ...any) error {
	for some := range slices.Chunk(keys, keysAtOnce) {
		values := slices.Clone(args)
		placeholders := make([]string, keysAtOnce)
		for i := range placeholders {
			values = append(values, some[i%len(some)])
			placeholders[i] = "$" + strconv.Itoa(len(values))
		}
		if err := Each(ctx, from, do, query+" ("+strings.Join(placeholders, ", ")+")", values...); err != nil {
			return err
		}
	}
	return nil
}
