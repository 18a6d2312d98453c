package postgres_test

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/postgres/pgtest"
)

// A query that has to sort is not compiled to machine code first, which takes a
// hundred times as long as it does.
func TestQueriesAreNotCompiled(t *testing.T) {
	db := pgtest.Open(t)
	var plan strings.Builder
	err := db.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
		rows, err := tx.QueryContext(t.Context(), `EXPLAIN ANALYZE SELECT id FROM org ORDER BY created_at`)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var line string
			if err := rows.Scan(&line); err != nil {
				return err
			}
			plan.WriteString(line + "\n")
		}
		return rows.Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(plan.String(), "Execution Time") || strings.Contains(plan.String(), "JIT") {
		t.Errorf("the plan is\n%s", plan.String())
	}
}
