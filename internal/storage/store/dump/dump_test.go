package dump

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// A migration must not add a table that a restore cannot load part by part.
func TestTablesCanBeRestored(t *testing.T) {
	db, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db"))
	require.OK(t, err)
	defer db.Close()
	schema, err := ReadSchema(t.Context(), db)
	require.OK(t, err)
	earlier := map[string]*table{}
	for _, x := range schema {
		if len(x.key) == 0 || slices.ContainsFunc(x.types, func(s string) bool {
			return !slices.Contains([]string{"TEXT", "BIGINT", "INTEGER", "BYTEA", "BOOLEAN"}, s)
		}) {
			t.Errorf("%s has the key %v and the types %v", x.name, x.key, x.types)
		}
		for _, name := range x.parents {
			if p := earlier[name]; p == nil || x.where(true) == "" && p.where(true) != "" {
				t.Errorf("%s refers to %s, whose rows may be loaded later", x.name, name)
			}
		}
		earlier[x.name] = x
	}
}

// An invitation is a letter to somebody without an account. A restore that left it out
// would fail its count of rows.
func TestLetterWithoutPersonIsRestored(t *testing.T) {
	ctx := store.ForAll(t.Context())
	db, err := sqlite.Open(ctx, filepath.Join(t.TempDir(), "db"))
	require.OK(t, err)
	defer db.Close()
	schema, err := ReadSchema(ctx, db)
	require.OK(t, err)
	// id, org, person, kind, address, body, state, attempts, next_at, until_at, last_error, created_at, ended_at
	zero := int64(0)
	row, err := appendRow(nil, []any{"1", nil, "", "invitation", "ann@example.com", []byte("body"), "waiting", zero, zero, zero, "", zero, zero})
	require.OK(t, err)
	var counts map[string]int64
	err = db.Update(ctx, func(tx *store.Tx) (err error) {
		if err := schema.Inserter(ctx, tx)([]byte("letter"), row); err != nil {
			return err
		}
		counts, err = schema.Count(ctx, tx)
		return err
	})
	if err != nil || counts["letter"] != 1 {
		t.Errorf("%d letters were restored: %v", counts["letter"], err)
	}
}
