package sqlite

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestMigrationGivesStateItsPresentEnrolment(t *testing.T) {
	ctx, path := store.ForAll(t.Context()), filepath.Join(t.TempDir(), "keepmq.db")
	old, err := OpenAt(ctx, path, 806)
	require.OK(t, err)
	const rows = `INSERT INTO org (id, name, profile, created_at) VALUES ('o', 'o', 'iot-2', 1);
		INSERT INTO device_type (org, id, class, description, created_at) VALUES ('o', 't', 'Device', '', 1);
		INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)
			SELECT 'o', 't', column1, column1, 'Device', x'00', 1, 1 FROM (VALUES ('a'), ('b'));
		INSERT INTO state_document (org, type, device, version, type_version, caught_up) SELECT org, type, id, 1, 0, TRUE FROM device;
		INSERT INTO state_shadow (org, type, device, name, version) SELECT org, type, id, 'wifi', 1 FROM device;
		INSERT INTO device_certificate (serial, org, type, device, issued_at, not_after, line, used_at)
			SELECT column1, 'o', 't', 'a', 1, 99, column1, column2 FROM (VALUES ('old', 1), ('present', 2), ('unused', 0))`
	err = old.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, rows) })
	require.OK(t, errors.Join(err, old.Close()))
	db, err := Open(ctx, path)
	require.OK(t, err)
	defer db.Close()
	for _, table := range []string{"state_document", "state_shadow"} {
		got, err := store.Column[string](ctx, db, `SELECT enrolment FROM `+table+` ORDER BY device`)
		if err != nil || !slices.Equal(got, []string{"present", ""}) {
			t.Errorf("%s has the enrolments %q: %v", table, got, err)
		}
	}
}
