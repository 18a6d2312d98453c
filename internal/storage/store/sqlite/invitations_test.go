package sqlite

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestMigrationOfInvitationsAndEnrolments(t *testing.T) {
	ctx, path := store.ForAll(t.Context()), filepath.Join(t.TempDir(), "keepmq.db")
	old, err := OpenAt(ctx, path, 560)
	require.OK(t, err)
	const rows = `INSERT INTO org (id, name, profile, created_at) VALUES ('o', 'o', 'iot-2', 1);
		INSERT INTO device_type (org, id, class, description, created_at) VALUES ('o', 'hub', 'Gateway', '', 1);
		INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at) VALUES ('o', 'hub', 'h', 'u', 'Gateway', x'00', 1, 1);
		INSERT INTO resource_group (org, id, description, created_at) VALUES ('o', 'a', '', 1), ('o', 'a_b', '', 1), ('o', 'a-b', '', 9);
		INSERT INTO team (org, id, description, role, limited, created_at) VALUES ('o', 'old', '', 'owner', FALSE, 1), ('o', 'new', '', 'owner', FALSE, 9);
		INSERT INTO enrolment (id, org, type, device, token_hash, created_at, expires_at) VALUES ('e', 'o', 'hub', 'h', x'00', 1, 99);
		INSERT INTO invitation (org, id, email, role, limited, group_ids, teams, maker, code_hash, created_at, expires_at)
		SELECT 'o', column1, '', 'owner', TRUE, column2, column3, '', CAST(column1 AS BLOB), 5, 99 FROM (VALUES
			('kept 1', '', ''), ('kept 2', 'a a_b', 'old'), ('kept 3', 'gw_def_res_grp:o:hub:h', ''),
			('newer group', 'a a-b', ''), ('no group', 'A', ''), ('no gateway', 'gw_def_res_grp:o:hub:x', ''),
			('newer team', '', 'new old'), ('no team', 'a', 'gone'))`
	err = old.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, rows) })
	require.OK(t, errors.Join(err, old.Close()))
	db, err := Open(ctx, path)
	require.OK(t, err)
	defer db.Close()
	left, err := store.Column[string](ctx, db, `SELECT id FROM invitation ORDER BY id`)
	if err != nil || !slices.Equal(left, []string{"kept 1", "kept 2", "kept 3"}) {
		t.Errorf("left: %q, %v", left, err)
	}
	limited, err := store.Value[bool](ctx, db, `SELECT limited FROM enrolment`)
	if err != nil || !limited {
		t.Errorf("an older enrolment token cannot be withdrawn: %v", err)
	}
}
