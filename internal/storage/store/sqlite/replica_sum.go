package sqlite

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"fmt"
	"hash"
	"strconv"
	"strings"
)

// HashRows writes a digest of each table of a replica to h, without blocking updates. Once the rows
// are pinned, it calls pinned with the index of their last change. The order of rows does not
// count, because a copy numbers them anew.
func (db *DB) HashRows(ctx context.Context, h hash.Hash, pinned func(applied uint64) error) error {
	p, err := pool(db.path, 1, "_txlock", "deferred")
	if err != nil {
		return err
	}
	defer p.Close()
	tx, err := p.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it has changed nothing
	var applied uint64
	if err := tx.QueryRowContext(ctx, getApplied).Scan(&applied); err != nil {
		return err
	}
	if err := pinned(applied); err != nil {
		return err
	}
	// Each replica notes the time of a migration by its own clock.
	const listTables = `SELECT group_concat(name, ' ' ORDER BY name) FROM sqlite_schema
		WHERE type = 'table' AND name NOT GLOB 'sqlite_*' AND name <> 'goose_db_version'`
	var tables string
	if err := tx.QueryRowContext(ctx, listTables).Scan(&tables); err != nil {
		return err
	}
	for table := range strings.FieldsSeq(tables) {
		sum, err := sumTable(ctx, tx, table)
		if err != nil {
			return fmt.Errorf("table %s: %w", table, err)
		}
		h.Write(fmt.Appendln(nil, table, sum))
	}
	return nil
}

// sumTable adds up the hashes of a table's rows.
func sumTable(ctx context.Context, tx *sql.Tx, table string) (sum uint64, err error) {
	rows, err := tx.QueryContext(ctx, `SELECT * FROM "`+table+`"`)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return 0, err
	}
	values, targets := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range values {
		targets[i] = &values[i]
	}
	var row []byte
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return 0, err
		}
		row = row[:0]
		for _, v := range values {
			row = strconv.AppendBool(row, v.Valid)
			row = binary.AppendUvarint(row, uint64(len(v.String)))
			row = append(row, v.String...)
		}
		digest := sha256.Sum256(row)
		sum += binary.BigEndian.Uint64(digest[:])
	}
	return sum, rows.Err()
}
