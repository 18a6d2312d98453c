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

// An alarm that stands during the upgrade is linked to its alert, and only to that one.
func TestAlertsGetTheirAlarms(t *testing.T) {
	before := fstest.MapFS{}
	names, err := fs.Glob(migrations.Files(), "*.sql")
	require.OK(t, err)
	for _, name := range names[:slices.Index(names, "0250_alarm_notices.sql")] {
		text, err := fs.ReadFile(migrations.Files(), name)
		require.OK(t, err)
		before[name] = &fstest.MapFile{Data: text}
	}
	ctx, path := store.ForAll(t.Context()), filepath.Join(t.TempDir(), "keepmq.db")
	db, err := open(ctx, path, before)
	require.OK(t, err)
	require.OK(t, db.Update(ctx, func(tx *store.Tx) error {
		for _, q := range []string{
			`INSERT INTO org (id, name, profile, created_at) VALUES ('ours00', '', 'iot-2', 1)`,
			`INSERT INTO alarm (org, id, rule, source, severity, summary, state, raised_at, cleared_at, reading_at) VALUES
				('ours00', 'past', 'Warm', 'a:b', 'high', '', 'cleared', 1, 2, 1), ('ours00', 'now', 'Warm', 'a:b', 'high', '', 'active', 3, 0, 3)`,
			`INSERT INTO alert (org, id, rule, subject, summary, state, count, first_at, last_at) VALUES
				('ours00', '1', 'alarm.high', 'Warm: a:b', '', 'resolved', 1, 1, 1), ('ours00', '2', 'alarm.high', 'Warm: a:b', '', 'open', 1, 3, 3),
				('ours00', '3', 'traffic.surge', 'Warm: a:b', '', 'open', 1, 3, 3)`,
		} {
			if _, err := tx.ExecContext(ctx, q); err != nil {
				return err
			}
		}
		return nil
	}))
	require.OK(t, db.Close())
	var got []string
	require.OK(t, newDB(t, path).View(ctx, func(tx *store.Tx) error {
		got, err = store.Column[string](ctx, tx, `SELECT alarm FROM alert ORDER BY id`)
		return err
	}))
	if !slices.Equal(got, []string{"", "now", ""}) {
		t.Errorf("the alerts have the alarms %q", got)
	}
}
