package sqlite

import (
	"crypto/sha256"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestHashRowsSeesValuesButNotTheirOrder(t *testing.T) {
	digest := func(rows string) string {
		db, err := OpenReplica(t.Context(), filepath.Join(t.TempDir(), "db"))
		require.OK(t, err)
		defer db.Close()
		require.OK(t, db.Update(t.Context(), func(tx *store.Tx) error {
			_, err := tx.ExecContext(t.Context(), `CREATE TABLE goose_db_version AS SELECT random(); CREATE TABLE pair (a, b); INSERT INTO pair VALUES `+rows)
			return err
		}))
		h := sha256.New()
		require.OK(t, db.HashRows(t.Context(), h, func(uint64) error { return nil }))
		return string(h.Sum(nil))
	}
	want := digest(`('ab', ''), (1, 0.1)`)
	for rows, same := range map[string]bool{
		`(1, 0.1), ('ab', '')`:                     true,
		`('a', 'b'), (1, 0.1)`:                     false,
		`('ab', NULL), (1, 0.1)`:                   false,
		`('ab', ''), (1, 0.10000000000000002)`:     false,
		`('ab', ''), (1, 0.1), (1, 0.1), (1, 0.1)`: false,
	} {
		if (digest(rows) == want) != same {
			t.Errorf("%s: the digest should be the same: %v", rows, same)
		}
	}
}
