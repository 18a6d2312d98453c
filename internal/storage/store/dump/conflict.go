package dump

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Conflict is a row that cannot be copied, because another organisation has a row with the same unique key.
type Conflict struct {
	Table  string
	Holder string // the other organisation
}

// Conflicts returns what would make a copy of the organisation's rows fail, once for each table and holder.
// It reads the unique keys from the database from, which must be SQLite.
func (b Batches) Conflicts(ctx context.Context, s Schema, from, to store.DB) ([]Conflict, error) {
	var all []Conflict
	for _, t := range s {
		if t.where(true) == "" || !slices.Contains(t.columns, "org") {
			continue
		}
		keys, err := t.serverWideKeys(ctx, from)
		if err != nil {
			return nil, fmt.Errorf("read the indexes of %s: %w", t.name, err)
		}
		for _, columns := range keys {
			holders, err := b.holders(ctx, t, strings.Split(columns, ","), from, to)
			if err != nil {
				return nil, fmt.Errorf("compare %s: %w", t.name, err)
			}
			for _, holder := range holders {
				c := Conflict{Table: t.name, Holder: holder}
				if !slices.Contains(all, c) {
					all = append(all, c)
				}
			}
		}
	}
	return all, nil
}

// serverWideKeys returns the unique keys that lack the column org, each as a comma-separated list of columns.
func (t *table) serverWideKeys(ctx context.Context, db store.DB) ([]string, error) {
	const q = `SELECT group_concat(c.name) FROM pragma_index_list($1) i, pragma_index_info(i.name) c
		WHERE i."unique" AND NOT i.partial GROUP BY i.name HAVING SUM(c.name = 'org') = 0`
	return store.Column[string](ctx, db, q, t.name)
}

// holders returns the other organisation for each of the organisation's keys that is taken in the database to.
func (b Batches) holders(ctx context.Context, t *table, columns []string, from, to store.DB) ([]string, error) {
	keys, err := store.Collect(ctx, from, anyFields(len(columns)), `SELECT `+quoted(columns)+` FROM `+t.name+` WHERE org = $1`, b.Org)
	if err != nil {
		return nil, err
	}
	q := `SELECT org FROM ` + t.name + ` WHERE org <> $1`
	for i, column := range columns {
		q += fmt.Sprintf(` AND %q = $%d`, column, i+2)
	}
	var all []string
	for batch := range slices.Chunk(keys, b.Size) {
		err := to.View(ctx, func(tx *store.Tx) error {
			for _, key := range batch {
				found, err := store.Column[string](ctx, tx, q, append([]any{b.Org}, key...)...)
				if err != nil {
					return err
				}
				all = append(all, found...)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}
