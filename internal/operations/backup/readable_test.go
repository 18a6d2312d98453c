package backup

import (
	"errors"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
)

// Who goes back to an older release needs the last backup from before the upgrade.
func TestNewestReadableSkipsBackupsOfNewerFormats(t *testing.T) {
	in := newInstallation(t)
	for _, format := range []int{1, 1, 2, 3} {
		in.Format = format
		in.backUp()
	}
	p, err := place.Open(t.Context(), in.place)
	require.OK(t, err)
	t.Cleanup(func() { require.OK(t, p.Close()) })
	backups := archive.Archive{Place: p}
	times, err := backups.Times(t.Context())
	require.OK(t, err)
	if len(times) != 4 {
		t.Fatalf("the place has the backups %v, want four", times)
	}

	last, err := in.unlock(in.operator)
	require.OK(t, err)
	if err := last.Check(2); !errors.Is(err, ErrTooNew) {
		t.Errorf("a program of format 2 says of the last backup: %v, want ErrTooNew", err)
	}
	for format, want := range map[int]time.Time{0: {}, 1: times[1], 2: times[2], 3: times[3]} {
		got, err := NewestReadable(t.Context(), backups, []age.Identity{in.operator}, format)
		require.OK(t, err)
		if !got.Equal(want) {
			t.Errorf("format %d: got the backup of %v, want that of %v", format, got, want)
		}
	}
}
