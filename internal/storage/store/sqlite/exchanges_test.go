package sqlite

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestMigrationKeepsExchanges(t *testing.T) {
	ctx, path := store.ForAll(t.Context()), filepath.Join(t.TempDir(), "keepmq.db")
	old, err := OpenAt(ctx, path, 750)
	require.OK(t, err)
	const rows = `INSERT INTO org (id, name, profile, created_at) VALUES ('o', 'o', 'iot-2', 1);
		INSERT INTO device_type (org, id, class, description, created_at) VALUES ('o', 'meter', 'Device', '', 1);
		INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at) VALUES ('o', 'meter', 'a', 'u', 'Device', x'00', 1, 1);
		INSERT INTO meter_exchange (org, id, source, type, device, channel, exchanged_at, old_reading, new_reading)
		VALUES ('o', '1', 'meter:a', 'meter', 'a', 'kwh', 5, '48211.5', '12'), ('o', '2', 'a/topic', NULL, NULL, 'kwh', 6, '7', '0')`
	err = old.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, rows) })
	require.OK(t, errors.Join(err, old.Close()))
	db, err := Open(ctx, path)
	require.OK(t, err)
	defer db.Close()
	const q = `SELECT source || ' ' || exchanged_at || ' ' || old_reading || ' ' || new_reading FROM meter_exchange ORDER BY id`
	got, err := store.Column[string](ctx, db, q)
	if err != nil || !slices.Equal(got, []string{"meter:a 5 48211.5 12", "a/topic 6 7 0"}) {
		t.Errorf("%q, %v", got, err)
	}
}
