package store

import (
	"context"
	"database/sql"
)

// Each runs a query and calls do with every row. do must not use tx.
func Each(ctx context.Context, tx *Tx, do func(*sql.Rows) error, query string, args ...any) error {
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
}

// Column returns the values of a query with one column.
func Column[T any](ctx context.Context, tx *Tx, query string, args ...any) (all []T, err error) {
	err = Each(ctx, tx, func(rows *sql.Rows) error {
		all = append(all, *new(T))
		return rows.Scan(&all[len(all)-1])
	}, query, args...)
	return all, err
}
