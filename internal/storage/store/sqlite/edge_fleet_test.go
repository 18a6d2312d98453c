package sqlite

import (
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/migrations"
)

// The phases of an edge fleet go by its counts, so an upgrade must count the devices that it has already.
func TestUpgradeCountsTheDevicesOfEdgeFleets(t *testing.T) {
	before := fstest.MapFS{}
	names, err := fs.Glob(migrations.Files(), "*.sql")
	require.OK(t, err)
	for _, name := range names[:slices.Index(names, "0485_large_edge_fleets.sql")] {
		text, err := fs.ReadFile(migrations.Files(), name)
		require.OK(t, err)
		before[name] = &fstest.MapFile{Data: text}
	}
	ctx, path := store.ForAll(t.Context()), filepath.Join(t.TempDir(), "keepmq.db")
	db, err := open(ctx, path, before)
	require.OK(t, err)
	for _, q := range []string{
		`INSERT INTO org (id, name, profile, created_at) VALUES ('ours00', '', 'iot-2', 1)`,
		`INSERT INTO device_type (org, id, class, description, created_at) VALUES ('ours00', 't', 'Device', '', 1)`,
		`INSERT INTO device (org, type, id, uid, class, gateway_type, gateway_id, token_hash, token_version, created_at)
			SELECT 'ours00', 't', column1, column1, 'Device', '', '', x'00', 1, 1 FROM (VALUES ('a'), ('b'), ('c'), ('d'))`,
		`INSERT INTO edge_fleet (org, name, settings, group_created_at, revision, state, reason, phase, created_at, changed_at)
			VALUES ('ours00', 'f', '{}', 0, 1, 'running', '', 1, 1, 1)`,
		`INSERT INTO edge_fleet_device (org, fleet, type, device, state, stale, phased, reason, digest, problems, changed_at)
			SELECT 'ours00', 'f', 't', column1, column2, column3, TRUE, '', '', '', 1
			FROM (VALUES ('a', 'failed', FALSE), ('b', 'waiting', FALSE), ('c', 'waiting', FALSE), ('d', 'waiting', TRUE))`,
	} {
		require.OK(t, db.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, q) }))
	}
	require.OK(t, db.Close())
	const counts = `SELECT total || ' ' || state FROM edge_fleet_count WHERE fleet = 'f' AND phased ORDER BY state, stale`
	got, err := store.Column[string](ctx, newDB(t, path), counts)
	require.OK(t, err)
	if !slices.Equal(got, []string{"1 failed", "2 waiting", "1 waiting"}) {
		t.Errorf("the counts are %q", got)
	}
}
