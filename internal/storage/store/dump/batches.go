package dump

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// batchBytes ends a batch of large rows early.
const batchBytes = 1 << 20

// Batches changes the rows of one organisation in short transactions.
type Batches struct {
	Org  string
	Size int // in rows
	// Update runs each transaction, as store.DB does.
	Update func(context.Context, func(*store.Tx) error) error
}

// Large returns the tables in which the organisation has more than one batch in any of the databases,
// and all tables that refer to those.
func (b Batches) Large(ctx context.Context, s Schema, in ...store.DB) (Schema, error) {
	var large Schema
	for _, t := range s {
		if t.where(true) == "" {
			continue
		}
		isLarge := slices.ContainsFunc(large, func(p *table) bool { return slices.Contains(t.parents, p.name) })
		for _, db := range in {
			beyond, err := store.Column[int](ctx, db, `SELECT 1 FROM `+t.name+` WHERE `+t.where(true)+` LIMIT 1 OFFSET $2`, b.Org, b.Size)
			if err != nil {
				return nil, fmt.Errorf("count %s: %w", t.name, err)
			}
			isLarge = isLarge || len(beyond) > 0
		}
		if isLarge {
			large = append(large, t)
		}
	}
	return large, nil
}

// Names returns the names of the tables.
func (s Schema) Names() []string {
	var names []string
	for _, t := range s {
		names = append(names, t.name)
	}
	return names
}

// Empty deletes the organisation's rows. It begins with the tables that refer to others, so nothing cascades.
// A reader of db finds the keys: the writer then never searches, and each replica deletes the same rows.
func (b Batches) Empty(ctx context.Context, s Schema, db store.DB) error {
	for _, t := range slices.Backward(s) {
		for more := true; more; {
			keys, err := b.someKeys(ctx, t, db)
			if err != nil {
				return fmt.Errorf("read %s: %w", t.name, err)
			}
			if err := b.delete(ctx, t, keys); err != nil {
				return fmt.Errorf("empty %s: %w", t.name, err)
			}
			more = len(keys) == b.Size
		}
	}
	return nil
}

func (b Batches) someKeys(ctx context.Context, t *table, db store.DB) ([][]any, error) {
	return store.Collect(ctx, db, anyFields(len(t.key)), `SELECT `+quoted(t.key)+` FROM `+t.name+` WHERE `+t.where(true)+` LIMIT $2`, b.Org, b.Size)
}

// anyFields lets store.Collect read rows of n columns of any type.
func anyFields(n int) func(*[]any) []any {
	return func(key *[]any) []any {
		*key = make([]any, n)
		into := make([]any, n)
		for i := range into {
			into[i] = &(*key)[i]
		}
		return into
	}
}

func (b Batches) delete(ctx context.Context, t *table, keys [][]any) error {
	if len(keys) == 0 {
		return nil
	}
	q := `DELETE FROM ` + t.name + ` WHERE ` + t.where(true)
	for i, column := range t.key {
		q += fmt.Sprintf(` AND %q = $%d`, column, i+2)
	}
	return b.Update(ctx, func(tx *store.Tx) error {
		for _, key := range keys {
			if err := store.Exec(ctx, tx, q, append([]any{b.Org}, key...)...); err != nil {
				return err
			}
		}
		return nil
	})
}

// Copy inserts the rows that the organisation has in another database. They replace the rows that the
// server has written since Empty, such as a record that a client has disconnected.
func (b Batches) Copy(ctx context.Context, s Schema, from store.DB) error {
	return from.View(ctx, func(tx *store.Tx) error { return b.Insert(ctx, s, s.Rows(ctx, tx, b.Org)) })
}

// Insert is Copy for the records of Rows.
func (b Batches) Insert(ctx context.Context, s Schema, rows func(add func(key, value []byte) error) error) error {
	type record struct{ table, row []byte }
	var batch []record
	size := 0
	write := func(tx *store.Tx) error {
		insert := s.inserter(ctx, tx, true)
		for _, r := range batch {
			if err := insert(r.table, r.row); err != nil {
				return err
			}
		}
		return nil
	}
	add := func(table, row []byte) error {
		batch = append(batch, record{bytes.Clone(table), bytes.Clone(row)})
		size += len(row)
		if len(batch) < b.Size && size < batchBytes {
			return nil
		}
		err := b.Update(ctx, write)
		batch, size = batch[:0], 0
		return err
	}
	if err := rows(add); err != nil {
		return err
	}
	return b.Update(ctx, write)
}
