package dump

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"modernc.org/sqlite"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// rowFunction is appendRow as a function of SQLite. Fetching one column for a row, and not each of its
// own, saves several locks and a copy for each value.
const rowFunction = "keepmq_row"

func init() {
	sqlite.MustRegisterFunction(rowFunction, &sqlite.FunctionImpl{
		NArgs:         -1,
		Deterministic: true,
		VolatileArgs:  true, // appendRow keeps none of them
		Scalar: func(_ *sqlite.FunctionContext, values []driver.Value) (driver.Value, error) {
			var room [2048]byte
			row, err := appendRow(room[:0], values)
			return append(make([]byte, 0, len(row)), row...), err
		},
	})
}

// ForSQLite returns a schema whose Rows are the same and faster, but can only be read from SQLite.
func (s Schema) ForSQLite() Schema {
	var fast Schema
	for _, t := range s {
		copied := *t
		copied.inSQLite = true
		fast = append(fast, &copied)
	}
	return fast
}

// readEncoded is read with rowFunction. from is the query after its columns.
func (t *table) readEncoded(ctx context.Context, tx *store.Tx, from string, args []any, add func(key, value []byte) error) error {
	key := []byte(t.name)
	var row sql.RawBytes
	return store.Each(ctx, tx, func(rows *sql.Rows) error {
		if err := rows.Scan(&row); err != nil {
			return err
		}
		return add(key, row)
	}, `SELECT `+rowFunction+`(`+quoted(t.columns)+`)`+from, args...)
}
