package dump

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// A migration must not add a table that a restore cannot load part by part.
func TestTablesCanBeRestored(t *testing.T) {
	db, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	schema, err := ReadSchema(t.Context(), db)
	if err != nil {
		t.Fatal(err)
	}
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
