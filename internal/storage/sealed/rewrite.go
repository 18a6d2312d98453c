package sealed

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// batch is how many rows one transaction reads. Others write in between.
const batch = 1000

// ErrSkipped is in the error of a Visit that saw all values except some that did not open.
var ErrSkipped = errors.New("a value was skipped")

// A Cell is the value of a sealed column in one row.
type Cell struct {
	Org   string // "" unless the row is bound to an organisation
	Value string

	column   *Column
	key, row []any
}

// Row returns the values of the column's Row.
func (x Cell) Row() []any { return x.row }

// Set replaces the value.
func (x Cell) Set(ctx context.Context, tx *store.Tx, value string) error {
	c := x.column
	set, args := c.Name+" = $1", []any{c.Arg(value, x.row...)}
	if c.Hashed {
		set, args = "sealed_"+set+", "+c.Name+" = $2", append(args, c.Hash(tx, value))
	}
	where := c.compareKey("=", len(args))
	return Exec(ctx, tx, `UPDATE `+c.Table+` SET `+set+` WHERE `+where, append(args, x.key...)...)
}

// Delete deletes the row.
func (x Cell) Delete(ctx context.Context, tx *store.Tx) error {
	return store.Exec(ctx, tx, `DELETE FROM `+x.column.Table+` WHERE `+x.column.compareKey("=", 0), x.key...)
}

func (c *Column) key() []string {
	if c.Key != nil {
		return c.Key
	}
	return c.Row
}

// compareKey returns the comparison of the primary key with the parameters that follow the first skip.
func (c *Column) compareKey(operator string, skip int) string {
	var places []string
	for i := range c.key() {
		places = append(places, fmt.Sprint("$", skip+i+1))
	}
	return "(" + strings.Join(c.key(), ", ") + ") " + operator + " (" + strings.Join(places, ", ") + ")"
}

// Stored returns the SQL expression for the stored form that Open accepts.
func (c *Column) Stored() string {
	if c.Hashed {
		return "COALESCE(NULLIF(sealed_" + c.Name + ", ''), " + c.Name + ")"
	}
	return c.Name
}

// Visit calls fn for every value of the column that is not empty. transact is a DB's View or
// Update, and is called for each batch of rows. A value that does not open keeps no other from
// being visited, since one organisation's damaged key must not affect the rest: see ErrSkipped.
func (c *Column) Visit(ctx context.Context, transact func(context.Context, func(*store.Tx) error) error, fn func(*store.Tx, Cell) error) error {
	return c.visit(ctx, transact, "TRUE", fn)
}

func (c *Column) visit(ctx context.Context, transact func(context.Context, func(*store.Tx) error) error, where string, fn func(*store.Tx, Cell) error) error {
	var after []any
	var skipped error
	for {
		var cells []Cell
		err := transact(store.ForAll(ctx), func(tx *store.Tx) (err error) {
			if cells, err = c.read(ctx, tx, where, after); err != nil {
				return err
			}
			for _, x := range cells {
				if x.Value, err = c.Open(ctx, tx, x.Value, x.row...); err != nil {
					skipped = fmt.Errorf("%w: %w", ErrSkipped, err)
					continue
				}
				if err := fn(tx, x); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("%s: %w", c, err)
		}
		if len(cells) < batch {
			return skipped
		}
		after = cells[len(cells)-1].key
	}
}

// read returns the batch of rows after a key, with the values as they are stored.
func (c *Column) read(ctx context.Context, tx *store.Tx, where string, after []any) (cells []Cell, err error) {
	conditions := []string{where, c.Name + " <> ''"}
	if c.Only != "" {
		conditions = append(conditions, c.Only)
	}
	if after != nil {
		conditions = append(conditions, c.compareKey(">", 0))
	}
	names := slices.Concat(c.key(), c.Row)
	query := fmt.Sprintf(`SELECT %s, %s FROM %s WHERE %s ORDER BY %s LIMIT %d`,
		c.Stored(), strings.Join(names, ", "), c.Table, strings.Join(conditions, " AND "), strings.Join(c.key(), ", "), batch)
	err = store.Each(ctx, tx, func(rows *sql.Rows) error {
		values := make([]any, len(names))
		x := Cell{column: c, key: values[:len(c.key())], row: values[len(c.key()):]}
		dest := []any{&x.Value}
		for i := range values {
			dest = append(dest, &values[i])
		}
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		if c.Row[0] == "org" {
			x.Org = fmt.Sprint(x.row[0])
		}
		cells = append(cells, x)
		return nil
	}, query, after...)
	return cells, err
}
