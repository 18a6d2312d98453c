package sealed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Column is a column whose values are sealed.
//
// Methods take a row as the values of the columns in Row, or pointers to them.
type Column struct {
	Table, Name string
	// Row are the columns that a value is bound to. If the first is org, that organisation's key seals it, unless InJournal is set.
	Row []string
	// InJournal says that the journal of decisions has copies of the values. The installation's key seals them: a restore
	// takes them from after its backup, and gets the later generations of only that key with them.
	InJournal bool
	// Like names another column of the table to which the values are bound, so that a query can choose between the two.
	Like string
	// Key is the table's primary key, if that is not Row.
	Key []string
	// Hashed says that the column is looked up. It then holds Hash of the value, and the
	// column sealed_Name holds the sealed value.
	Hashed bool
	// Only is the SQL condition for the rows in which the column is sealed; "" means all.
	Only string
	// Lenient makes a Scanner give Unreadable for a value that does not open, so that one damaged row
	// does not hide a whole list, or hold up other organisations.
	Lenient bool
}

// Unreadable stands for a damaged value of a lenient column.
const Unreadable = "[this text is damaged, or its key is]"

func (c *Column) String() string { return c.Table + "." + c.Name }

// place returns the organisation whose key seals the column in a row, and the location that the value is bound to.
func (c *Column) place(row []string) (org, place string) {
	if len(row) != len(c.Row) {
		panic("sealed: " + c.String() + " is bound to " + strings.Join(c.Row, ", "))
	}
	if c.Row[0] == "org" && !c.InJournal {
		org = row[0]
	}
	parts := make([]string, 0, 8) // stays on the stack
	parts = append(parts, "keepmq column 1", c.Table, cmp.Or(c.Like, c.Name))
	return org, strings.Join(append(parts, row...), "\x00")
}

// texts returns the values of a row as they are in its place.
func texts(row []any) []string {
	all := make([]string, len(row))
	for i, v := range row {
		value := reflect.Indirect(reflect.ValueOf(v))
		if value.Kind() == reflect.String {
			all[i] = value.String()
		} else {
			all[i] = fmt.Sprint(value)
		}
	}
	return all
}

// Seal returns the stored form of value in a row.
func (c *Column) Seal(ctx context.Context, tx *store.Tx, value string, row ...any) (string, error) {
	if value == "" || tx.Keys() == nil {
		return value, nil
	}
	org, place := c.place(texts(row))
	stored, err := tx.Keys().Seal(ctx, org, place, value)
	if err != nil {
		return "", fmt.Errorf("seal %s: %w", c, err)
	}
	return stored, nil
}

// Open returns the value for its stored form in a row.
func (c *Column) Open(ctx context.Context, tx *store.Tx, stored string, row ...any) (string, error) {
	if !strings.HasPrefix(stored, mark) {
		return stored, nil
	}
	return c.OpenIn(ctx, tx, stored, texts(row)...)
}

// OpenIn is Open for a row of texts. It allocates less, which counts in a scan of a whole fleet.
func (c *Column) OpenIn(ctx context.Context, tx *store.Tx, stored string, row ...string) (string, error) {
	if !strings.HasPrefix(stored, mark) {
		return stored, nil
	}
	if tx.Keys() == nil {
		return "", fmt.Errorf("open %s: the keys are not loaded", c)
	}
	org, place := c.place(row)
	value, err := tx.Keys().Open(ctx, org, place, stored)
	if err != nil {
		return "", fmt.Errorf("open %s: %w", c, err)
	}
	return value, nil
}

// Hash returns the hash by which a value is looked up. Until Upgrade is done, a row may hold the value
// itself, so queries ask for both.
func (c *Column) Hash(tx *store.Tx, value string) string {
	if value == "" || tx.Keys() == nil {
		return value
	}
	return tx.Keys().Hash(c.String(), value)
}

type argument struct {
	column *Column
	value  string
	row    []any
}

// Arg stands for a sealed value among the arguments of Exec or Args. The database refuses it anywhere else.
func (c *Column) Arg(value string, row ...any) any { return argument{c, value, row} }

// Args returns args with those from Column.Arg sealed.
func Args(ctx context.Context, tx *store.Tx, args ...any) ([]any, error) {
	args = slices.Clone(args)
	for i, arg := range args {
		a, ok := arg.(argument)
		if !ok {
			continue
		}
		stored, err := a.column.Seal(ctx, tx, a.value, a.row...)
		if err != nil {
			return nil, err
		}
		args[i] = stored
	}
	return args, nil
}

// Exec runs a statement with arguments from Column.Arg.
func Exec(ctx context.Context, tx *store.Tx, query string, args ...any) error {
	args, err := Args(ctx, tx, args...)
	if err != nil {
		return err
	}
	return store.Exec(ctx, tx, query, args...)
}

type destination struct {
	column *Column
	value  *string
	row    []any
}

// Into is the destination of a sealed value for a Scanner from Opening. row may point to other
// destinations of the same call. The database refuses it anywhere else.
func (c *Column) Into(value *string, row ...any) any { return destination{c, value, row} }

// Opening returns row with a Scan that accepts destinations from Column.Into.
func Opening(ctx context.Context, tx *store.Tx, row store.Scanner) store.Scanner {
	return store.ScanFunc(func(dest ...any) error {
		var closed []destination
		for i, d := range dest {
			if d, ok := d.(destination); ok {
				closed = append(closed, d)
				dest[i] = d.value
			}
		}
		if err := row.Scan(dest...); err != nil {
			return err
		}
		for _, d := range closed {
			value, err := d.column.Open(ctx, tx, *d.value, d.row...)
			if d.column.Lenient && errors.Is(err, ErrUnreadable) {
				value, err = Unreadable, nil
			}
			if err != nil {
				return err
			}
			*d.value = value
		}
		return nil
	})
}

// QueryRow is Opening for a query with at most one row.
func QueryRow(ctx context.Context, tx *store.Tx, query string, args ...any) store.Scanner {
	return Opening(ctx, tx, tx.QueryRowContext(ctx, query, args...))
}

// List is store.List with rows that accept destinations from Column.Into.
func List[T any](ctx context.Context, from store.Viewer, scan func(*T, store.Scanner) error, query string, args ...any) ([]T, error) {
	return store.Read(ctx, from, func(tx *store.Tx) ([]T, error) {
		open := func(x *T, row store.Scanner) error { return scan(x, Opening(ctx, tx, row)) }
		return store.List(ctx, tx, open, query, args...)
	})
}
