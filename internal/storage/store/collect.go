package store

import (
	"context"
	"database/sql"
	"time"
)

// Collect returns the rows of a query. fields says where the columns of a row go.
func Collect[T any](ctx context.Context, tx *Tx, fields func(*T) []any, query string, args ...any) ([]T, error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	all := []T{}
	for rows.Next() {
		var v T
		if err := rows.Scan(fields(&v)...); err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, rows.Err()
}

// Time scans a column of microseconds into t. 0 is the zero time.
func Time(t *time.Time) sql.Scanner { return microseconds{t} }

type microseconds struct{ t *time.Time }

func (m microseconds) Scan(column any) error {
	var n sql.NullInt64
	err := n.Scan(column)
	*m.t = (time.Time{})
	if n.Int64 != 0 {
		*m.t = time.UnixMicro(n.Int64).UTC()
	}
	return err
}
