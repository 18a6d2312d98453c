package replica

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A drill that finds a damaged table must not end the standby's process.
func TestDamageInACopyIsAnError(t *testing.T) {
	dir, copied := t.TempDir(), t.TempDir()
	kv, err := OpenKV(dir, &pebble.Options{}, slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
	require.OK(t, err)
	require.OK(t, kv.db.Set([]byte("key"), []byte("value"), pebble.NoSync))
	require.OK(t, kv.Sync())
	require.OK(t, kv.Close())
	tables, err := filepath.Glob(dir + "/*.sst")
	require.OK(t, err)
	table, err := os.ReadFile(tables[0])
	require.OK(t, err)
	table[5] ^= 1
	require.OK(t, os.WriteFile(tables[0], table, 0o600))

	require.OK(t, CopyClosed(dir, copied))
	c, err := OpenCopy(copied)
	require.OK(t, err)
	defer c.Close()
	if _, _, err := c.DB().Get([]byte("key")); !pebble.IsCorruptionError(err) {
		t.Errorf("reading a damaged table: %v", err)
	}
}
