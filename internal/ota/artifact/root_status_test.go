package artifact

import (
	"crypto/ed25519"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/ota/artifact/tuf"
)

const day = 24 * time.Hour

// addRoot adds a root that is valid for 100 days.
func (w *world) addRoot(version int64) string {
	w.t.Helper()
	online, err := w.NewKey(w.t.Context(), w.admin, w.org)
	require.OK(w.t, err)
	root, err := tuf.NewRoot(version, w.now.Add(100*day), online, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	require.OK(w.t, err)
	require.OK(w.t, w.AddRoots(w.t.Context(), w.admin, w.org, root))
	return root
}

func TestAlertsPrecedeTheRootsExpiry(t *testing.T) {
	w := newWorld(t)
	w.addRoot(1)
	began := w.now
	for _, step := range []struct{ days, open, all int }{{9, 0, 0}, {11, 1, 1}, {69, 1, 1}, {71, 1, 2}, {94, 1, 3}, {101, 1, 4}, {200, 1, 4}} {
		w.now = began.Add(time.Duration(step.days) * day)
		require.OK(t, w.tidy(t.Context()))
		w.alerts(step.open, step.all)
	}
	w.addRoot(2) // an expired root can be renewed
	require.OK(t, w.tidy(t.Context()))
	w.alerts(0, 4)
}

func TestDevicesAheadOfTheRootAreNoticed(t *testing.T) {
	w := newWorld(t)
	w.addRoot(1)
	for _, step := range []struct {
		trusted, noted int64
		alerts         int
	}{{-1, 0, 0}, {1, 0, 0}, {1 << 30, 0, 0}, {3, 3, 1}, {2, 3, 1}, {90, 1 + maxAhead, 1}} {
		require.OK(t, w.NoteTrustedRoot(t.Context(), w.org, step.trusted))
		status, err := w.RootStatus(t.Context(), w.admin, w.org)
		require.OK(t, err)
		if status.DeviceVersion != step.noted {
			t.Fatalf("after a device with root %d: %+v", step.trusted, status)
		}
		w.alerts(step.alerts, step.alerts)
	}
}

// Many changes in one second take the metadata's version ahead of the clock.
func TestRestoredSignaturesAreNoRollback(t *testing.T) {
	before, restored := newWorld(t), newWorld(t)
	version := func(w *world, root string) int64 {
		p, err := w.Metadata(t.Context(), w.org)
		require.OK(t, err)
		v, err := p.Verify(tuf.Trust{Root: root}, w.now)
		require.OK(t, err)
		return v.Version
	}
	root := before.addRoot(1)
	for n := range int64(20) {
		root = before.addRoot(n + 2)
	}
	seen := version(before, root)

	restored.now = before.now.Add(-time.Hour) // its clock is late, too
	root = restored.addRoot(1)
	restored.restored = restored.now
	if got := version(restored, root); got <= seen {
		t.Errorf("the restored server signs version %d, and devices have seen %d", got, seen)
	}
}
