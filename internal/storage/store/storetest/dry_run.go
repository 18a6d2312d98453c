package storetest

import (
	"errors"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/store"
)

func testDryRun(t *testing.T, db store.DB) {
	ctx := store.ForAll(t.Context())
	write := func(tx *store.Tx) error {
		tx.UnlessUndone(func() { t.Error("a dry run has announced its change") })
		return insert(ctx, tx, "a", 1)
	}
	var first store.DryRun
	if err := db.Update(first.Context(ctx), write); !errors.Is(err, store.ErrDryRun) || !first.Passed {
		t.Fatalf("a valid update: %v, passed: %v", err, first.Passed)
	}
	second := store.DryRun{Assume: first.Writes}
	for want, viewer := range []store.Viewer{db, store.Assuming(db)} {
		if got, err := store.Value[int](second.Context(ctx), viewer, `SELECT COUNT(*) FROM contract`); got != want || err != nil {
			t.Errorf("%T sees %d rows, want %d: %v", viewer, got, want, err)
		}
	}
	if err := db.Update(second.Context(ctx), write); !store.IsUnique(err) || second.Passed {
		t.Errorf("an update that conflicts with an assumed one: %v, passed: %v", err, second.Passed)
	}
	if got := get(t, db, "a"); got != -1 {
		t.Errorf("a dry run has stored %d", got)
	}
}
