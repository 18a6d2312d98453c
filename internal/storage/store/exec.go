package store

import (
	"context"
	"database/sql"
	"fmt"
)

// Exec runs a statement for which it does not matter how many rows it changes.
func Exec(ctx context.Context, tx *Tx, query string, args ...any) error {
	_, err := tx.ExecContext(ctx, query, args...)
	return err
}

// Affected runs a statement, and returns how many rows it has changed.
func Affected(ctx context.Context, tx *Tx, query string, args ...any) (int64, error) {
	res, err := tx.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return res.RowsAffected()
}

// Found takes the results of Tx.ExecContext, and returns missing if no row was changed.
func Found(res sql.Result, err, missing error) error {
	if err != nil {
		return fmt.Errorf("write row: %w", err)
	}
	n, err := res.RowsAffected()
	if err != nil {
		return fmt.Errorf("count rows: %w", err)
	}
	if n == 0 {
		return missing
	}
	return nil
}
