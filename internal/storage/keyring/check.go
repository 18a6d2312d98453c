package keyring

import (
	"context"
	"path/filepath"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CheckMaster reports whether the folder dir has a well-formed master key.
func CheckMaster(dir string) error {
	_, err := readMaster(filepath.Join(dir, masterName))
	return err
}

// Unreadable returns the organisations whose data key is missing or does not open.
// selectOrgs is SQL that selects the column id of those to check.
func (r *Ring) Unreadable(ctx context.Context, selectOrgs string) (orgs []auth.OrgID, err error) {
	err = r.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		orgs = nil
		rows, err := tx.QueryContext(ctx, `SELECT o.id, k.wrapped FROM (`+selectOrgs+`) o LEFT JOIN data_key k ON k.name = 'org:' || o.id ORDER BY o.id`)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var org auth.OrgID
			var wrapped []byte
			if err := rows.Scan(&org, &wrapped); err != nil {
				return err
			}
			key, err := r.master.Decrypt(wrapped, wrapContext(orgKey(org)))
			if clear(key); err != nil {
				orgs = append(orgs, org)
			}
		}
		return rows.Err()
	})
	return orgs, err
}

// HasKeys reports whether a database holds any data key, as every one in use does.
func HasKeys(ctx context.Context, tx *store.Tx) (bool, error) {
	keys, err := store.Column[int64](ctx, tx, `SELECT 1 FROM data_key LIMIT 1`)
	return len(keys) > 0, err
}
