package dump

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

func TestSQLiteEncodesRowsAsTheProgramDoes(t *testing.T) {
	ctx := t.Context()
	db, err := sqlite.Open(ctx, filepath.Join(t.TempDir(), "db"))
	require.OK(t, err)
	defer db.Close()
	schema := Schema{{name: "t", columns: []string{"id", "a", "b", "c"}, key: []string{"id"}}}
	const fill = `CREATE TABLE t (id BIGINT, a TEXT, b BYTEA, c BOOLEAN);
		INSERT INTO t VALUES (-1, '', x'', FALSE), (0, NULL, NULL, NULL), (9223372036854775807, CAST(x'6100ff' AS TEXT), randomblob(5000), TRUE)`
	var rows []string
	add := func(_, row []byte) error {
		rows = append(rows, string(row))
		return nil
	}
	err = db.Update(ctx, func(tx *store.Tx) error {
		return errors.Join(store.Exec(ctx, tx, fill), schema.Rows(ctx, tx, "")(add), schema.ForSQLite().Rows(ctx, tx, "")(add))
	})
	if err != nil || len(rows) != 6 || !slices.Equal(rows[:3], rows[3:]) {
		t.Errorf("got %.40q, %v", rows, err)
	}
}
