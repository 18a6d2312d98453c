package ca

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// What a copy has of the authority: whole rows, but for the columns that say
// where a key is. Each has one column that names its rows, and the first ones are
// there before those that need them.
var copied = []struct{ table, key, secret string }{
	{"ca_authority", "serial", "sealed_key"},
	{"ca_org_authority", "serial", "sealed_key"},
	{"ca_certificate", "serial", ""},
}

// elsewhere stands in a copy for the place of a key.
const elsewhere = "in another process"

// A Change is a row of the authority as it is now.
type Change struct {
	Seq   int64
	Table string
	Key   string
	Row   map[string]Value // nil: it is gone
}

// KeepChanges has every change numbered from now on, for copies. The database
// itself does it, whatever changes a row, so it must be SQLite, which has one
// writer: numbers come in the order of commits.
func (c *CA) KeepChanges(ctx context.Context) error {
	steps := []string{`CREATE TABLE IF NOT EXISTS ca_change
		(seq INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL, row TEXT NOT NULL, CONSTRAINT ca_change_row UNIQUE (name, row))`}
	for _, t := range copied {
		note := func(row string) string {
			return fmt.Sprintf(`DELETE FROM ca_change WHERE name = '%[1]s' AND row = %[2]s.%[3]s; INSERT INTO ca_change (name, row) VALUES ('%[1]s', %[2]s.%[3]s)`, t.table, row, t.key)
		}
		for event, row := range map[string]string{"INSERT": "NEW", "UPDATE": "NEW", "DELETE": "OLD"} {
			steps = append(steps, fmt.Sprintf(`CREATE TRIGGER IF NOT EXISTS %[1]s_%[2]s AFTER %[2]s ON %[1]s BEGIN %[3]s; END`, t.table, event, note(row)))
		}
		steps = append(steps, fmt.Sprintf(`INSERT INTO ca_change (name, row) SELECT '%[1]s', %[2]s FROM %[1]s
			WHERE %[2]s NOT IN (SELECT row FROM ca_change WHERE name = '%[1]s') ORDER BY %[2]s`, t.table, t.key))
	}
	err := c.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		for _, s := range steps {
			if _, err := tx.ExecContext(ctx, s); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("number changes of the authority: %w", err)
	}
	return nil
}

// Changes returns up to limit rows that changed after the number after, and the
// number of the newest change of all. A row that changed often is there once, as
// it is now.
func (c *CA) Changes(ctx context.Context, after int64, limit int) (list []Change, newest int64, err error) {
	err = c.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		list = nil
		if err := tx.QueryRowContext(ctx, `SELECT COALESCE(MAX(seq), 0) FROM ca_change`).Scan(&newest); err != nil {
			return err
		}
		const q = `SELECT seq, name, row FROM ca_change WHERE seq > $1 ORDER BY seq LIMIT $2`
		list, err = store.List(ctx, tx, func(x *Change, row store.Scanner) error {
			return row.Scan(&x.Seq, &x.Table, &x.Key)
		}, q, after, limit)
		if err != nil {
			return err
		}
		for i := range list {
			if list[i].Row, err = readRow(ctx, tx, list[i].Table, list[i].Key); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, 0, fmt.Errorf("read changes of the authority: %w", err)
	}
	return list, newest, nil
}

// readRow returns a row without what is secret in it, or nil.
func readRow(ctx context.Context, tx *store.Tx, table, key string) (map[string]Value, error) {
	t, err := copiedTable(table)
	if err != nil {
		return nil, err
	}
	rows, err := tx.QueryContext(ctx, fmt.Sprintf(`SELECT * FROM %s WHERE %s = $1`, t.table, t.key), key)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil || !rows.Next() {
		return nil, errors.Join(err, rows.Err())
	}
	values, into := make([]any, len(names)), make([]any, len(names))
	for i := range values {
		into[i] = &values[i]
	}
	if err := rows.Scan(into...); err != nil {
		return nil, err
	}
	row := map[string]Value{}
	for i, name := range names {
		if name == t.secret {
			values[i] = []byte(elsewhere)
		}
		row[name] = Value{values[i]}
	}
	return row, rows.Err()
}

func copiedTable(name string) (t struct{ table, key, secret string }, err error) {
	for _, t := range copied {
		if t.table == name {
			return t, nil
		}
	}
	return t, errs.E(errs.Invalid, "table %q is not copied; start the same version of KeepMQ on both sides", name)
}

// A Value is what a column holds: nil, an int64, a string, a bool or bytes. Its binary form
// starts with a letter for the type, so that it arrives as exactly that type.
type Value struct{ V any }

// MarshalBinary implements encoding.BinaryMarshaler.
func (v Value) MarshalBinary() ([]byte, error) {
	switch x := v.V.(type) {
	case nil:
		return []byte("n"), nil
	case int64:
		return strconv.AppendInt([]byte("i"), x, 10), nil
	case bool:
		return strconv.AppendBool([]byte("t"), x), nil
	case string:
		return []byte("s" + x), nil
	case []byte:
		return append([]byte("b"), x...), nil
	}
	return nil, fmt.Errorf("a column holds a %T", v.V)
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (v *Value) UnmarshalBinary(b []byte) (err error) {
	if len(b) == 0 {
		return errors.New("the value of a column has no type")
	}
	switch text := string(b[1:]); b[0] {
	case 'n':
		v.V = nil
	case 'i':
		v.V, err = strconv.ParseInt(text, 10, 64)
	case 't':
		v.V, err = strconv.ParseBool(text)
	case 's':
		v.V = text
	case 'b':
		v.V = []byte(text)
	default:
		return fmt.Errorf("the value of a column has the unknown type %q", b[0])
	}
	return err
}
