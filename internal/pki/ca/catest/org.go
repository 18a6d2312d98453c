package catest

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// MakeOrgs makes Orgs as the registry does: a row and a data key for each.
func MakeOrgs(t testing.TB, db store.DB, ring *keyring.Ring) {
	t.Helper()
	ctx := store.ForAll(context.Background())
	for _, id := range Orgs {
		err := db.Update(ctx, func(tx *store.Tx) error {
			const q = `INSERT INTO org (id, name, profile, created_at) VALUES ($1, $1, 'iot-2', 1)`
			if _, err := tx.ExecContext(ctx, q, string(id)); err != nil {
				return err
			}
			return ring.Create(ctx, tx, id)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
