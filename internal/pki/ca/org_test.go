package ca

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CreateOrgs makes organisations as the registry does: a row and a data key.
func CreateOrgs(t testing.TB, db store.DB, ring *keyring.Ring, ids ...auth.OrgID) {
	t.Helper()
	for _, id := range ids {
		err := db.Update(store.ForAll(context.Background()), func(tx *store.Tx) error {
			const q = `INSERT INTO org (id, name, profile, created_at) VALUES ($1, $1, 'iot2', 1) ON CONFLICT DO NOTHING`
			res, err := tx.ExecContext(context.Background(), q, string(id))
			if err != nil {
				return err
			}
			if n, err := res.RowsAffected(); n == 0 || err != nil {
				return err
			}
			return ring.Create(context.Background(), tx, id)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
