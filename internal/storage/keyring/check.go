package keyring

import (
	"context"
	"database/sql"
	"path/filepath"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CheckMaster reports whether the folder dir has a well-formed master key. It asks no key service.
func CheckMaster(dir string) error {
	_, err := readMaster(filepath.Join(dir, MasterName))
	return err
}

// ReadProtection returns what protects the master key in the folder dir. It asks no key service.
func ReadProtection(dir string) (Protection, error) {
	file, err := readMaster(filepath.Join(dir, MasterName))
	return file.protection(), err
}

// Unreadable returns the organisations whose data key is missing or does not open.
// selectOrgs is SQL that selects the column id of those to check.
func (r *Ring) Unreadable(ctx context.Context, selectOrgs string) (orgs []auth.OrgID, err error) {
	q := `SELECT o.id, k.wrapped FROM (` + selectOrgs + `) o LEFT JOIN data_key k ON k.name = 'org:' || o.id ORDER BY o.id`
	err = store.Each(store.ForAll(ctx), r.db, func(rows *sql.Rows) error {
		var org auth.OrgID
		var wrapped []byte
		if err := rows.Scan(&org, &wrapped); err != nil {
			return err
		}
		key, err := r.decrypt(orgKey(org), wrapped)
		clear(key)
		if err != nil {
			orgs = append(orgs, org)
		}
		return nil
	}, q)
	return orgs, err
}

// HasKeys reports whether a database holds any data key, as every one in use does.
func HasKeys(ctx context.Context, tx *store.Tx) (bool, error) {
	keys, err := store.Column[int64](ctx, tx, `SELECT 1 FROM data_key LIMIT 1`)
	return len(keys) > 0, err
}
