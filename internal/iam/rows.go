package iam

import (
	"context"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Behind sorts behind everything that an id may contain.
const Behind = "~"

// A Statement collects conditions and their arguments.
type Statement struct {
	Where []string
	Args  []any
}

// Arg adds an argument and returns its place.
func (q *Statement) Arg(v any) string {
	q.Args = append(q.Args, v)
	return fmt.Sprintf("$%d", len(q.Args))
}

// In returns the condition that a column has one of the values, which are not none.
func (q *Statement) In(column string, values []string) string {
	places := make([]string, len(values))
	for i, v := range values {
		places[i] = q.Arg(v)
	}
	return column + " IN (" + strings.Join(places, ", ") + ")"
}

// And adds a condition with a place for each of vs.
func (q *Statement) And(condition string, vs ...any) {
	places := make([]any, len(vs))
	for i, v := range vs {
		places[i] = q.Arg(v)
	}
	q.Where = append(q.Where, fmt.Sprintf(condition, places...))
}

// OrNull returns b, or NULL where it is empty.
func OrNull(b []byte) any {
	if len(b) == 0 {
		return nil
	}
	return b
}

// Row is something that can be read from a row.
type Row[T any] interface {
	*T
	ScanRow(store.Scanner) error
}

// One reads a thing, or returns missing when there is none.
func One[T any, P Row[T]](row store.Scanner, missing error) (T, error) {
	var t T
	err := P(&t).ScanRow(row)
	return t, store.NoRow(err, missing)
}

// List reads all things that query finds.
func List[T any, P Row[T]](ctx context.Context, r *Core, query string, args ...any) ([]T, error) {
	return sealed.List(ctx, r, func(t *T, row store.Scanner) error { return P(t).ScanRow(row) }, query, args...)
}

// CheckRoom checks that an organisation may have one more of the rows of a table.
func CheckRoom(ctx context.Context, tx *store.Tx, org auth.OrgID, table string, most int) error {
	var n int
	if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM `+table+` WHERE org = $1`, org).Scan(&n); err != nil {
		return fmt.Errorf("count %s: %w", table, err)
	}
	if n >= most {
		return errs.E(errs.Exhausted, "an organisation may have %d of these; delete one first", most)
	}
	return nil
}
