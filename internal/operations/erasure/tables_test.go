package erasure

import (
	"os"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func TestEveryReferenceToADeviceIsHandled(t *testing.T) {
	const q = `SELECT DISTINCT m.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE m.type = 'table'
		AND c.name IN ('device', 'devices', 'device_id', 'source', 'sources', 'who', 'client', 'principal', 'subject', 'target', 'topic')
		AND NOT EXISTS (SELECT 1 FROM pragma_foreign_key_list(m.name) f WHERE f."table" = 'device' AND f.on_delete = 'CASCADE')`
	s := New(Config{DB: dbtest.OpenSQLite(t, t.TempDir())})
	tables, err := s.column(store.ForAll(t.Context()), q)
	require.OK(t, err)
	for _, table := range tables {
		declared := func(rows resource.DeviceRows) bool {
			return rows.Table == table && (rows.Erase != nil || rows.Note != "")
		}
		if !slices.ContainsFunc(catalog.DeviceRows, declared) {
			t.Errorf("%s may name a device: let it cascade from device, or add it to its resource's DeviceRows", table)
		}
	}
}
