package store

import (
	"context"
	"database/sql"
)

// List returns the rows of a query, or nil if there are none. scan reads one row; it is often a method of *T.
func List[T any](ctx context.Context, from Viewer, scan func(*T, Scanner) error, query string, args ...any) ([]T, error) {
	var all []T
	err := Each(ctx, from, func(rows *sql.Rows) error {
		var zero T
		all = append(all, zero)
		return scan(&all[len(all)-1], rows)
	}, query, args...)
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Column is List for a query with one column.
func Column[T any](ctx context.Context, from Viewer, query string, args ...any) ([]T, error) {
	return List(ctx, from, func(v *T, row Scanner) error { return row.Scan(v) }, query, args...)
}

// Collect is List for rows that need no decoding: fields says where the columns go.
// Without rows it returns an empty slice, which is [] in JSON.
func Collect[T any](ctx context.Context, from Viewer, fields func(*T) []any, query string, args ...any) ([]T, error) {
	all, err := List(ctx, from, func(v *T, row Scanner) error { return row.Scan(fields(v)...) }, query, args...)
	if err != nil {
		return nil, err
	}
	if all == nil {
		return []T{}, nil
	}
	return all, nil
}
