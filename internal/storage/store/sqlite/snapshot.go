package sqlite

import (
	"context"
	"database/sql"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
)

// snapshot creates what the steps up to snapshotStep create, with goose's record of them.
// SQLite parses its whole schema again after each ALTER TABLE, so the steps take ten times as long.
//
// A new step needs no new snapshot, since later steps run on top of it. To include them, raise
// snapshotStep and run: go test ./internal/storage/store/sqlite -run TestSnapshot -write-snapshot
//
//go:embed snapshot.sql
var snapshot string

const snapshotStep = 550

// loadSnapshot fills an empty database in one transaction. It does nothing if the
// database has any table, or if steps end before the snapshot.
func loadSnapshot(ctx context.Context, db *sql.DB, steps fs.FS) error {
	newest, err := newestStep(steps)
	if err != nil {
		return err
	}
	if newest < snapshotStep {
		return nil
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	var objects int
	if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM sqlite_master`).Scan(&objects); err != nil {
		return errors.Join(fmt.Errorf("read schema: %w", err), tx.Rollback())
	}
	if objects > 0 {
		return tx.Rollback()
	}
	if _, err := tx.ExecContext(ctx, snapshot); err != nil {
		return errors.Join(fmt.Errorf("create schema: %w", err), tx.Rollback())
	}
	return tx.Commit()
}
