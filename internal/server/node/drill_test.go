//go:build unix

package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/system"
)

func TestOnlyAbandonedDrillsAreRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	stays := map[string]bool{"keepmq-drill-1": false, "keepmq-drill-2": true, "keepmq-drill-notes": true, "3": true}
	for name := range stays {
		require.OK(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		require.OK(t, os.WriteFile(filepath.Join(dir, name, "master.key"), nil, 0o600))
	}
	running, err := os.Open(filepath.Join(dir, "keepmq-drill-2"))
	require.OK(t, err)
	defer running.Close()
	require.OK(t, system.TryLock(running))

	require.OK(t, removeAbandonedDrills(dir))
	for name, want := range stays {
		if _, err := os.Stat(filepath.Join(dir, name)); (err == nil) != want {
			t.Errorf("%s: %v, want it to stay: %v", name, err, want)
		}
	}
}
