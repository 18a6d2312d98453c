package replica

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// A drill that finds a damaged table must not end the standby's process.
func TestDamageInACopyIsAnError(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, copied := t.TempDir(), t.TempDir()
	kv, err := OpenKV(dir, &pebble.Options{}, slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
	check(err)
	check(kv.db.Set([]byte("key"), []byte("value"), pebble.NoSync))
	check(kv.Sync())
	check(kv.Close())
	tables, err := filepath.Glob(dir + "/*.sst")
	check(err)
	table, err := os.ReadFile(tables[0])
	check(err)
	table[5] ^= 1
	check(os.WriteFile(tables[0], table, 0o600))

	check(CopyClosed(dir, copied))
	c, err := OpenCopy(copied)
	check(err)
	defer c.Close()
	if _, _, err := c.DB().Get([]byte("key")); !pebble.IsCorruptionError(err) {
		t.Errorf("reading a damaged table: %v", err)
	}
}
