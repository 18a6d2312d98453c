package backup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// What is missing from a place is reported, although every backup there can still be restored.
func TestBackupNoticesWhatIsGone(t *testing.T) {
	t.Parallel()
	d, usb := newBackupFixture(t), t.TempDir()
	d.Typed("backup create --to "+usb, "Last backup")
	copies := fixture.Glob(usb, "copies/data/*/*")
	require.OK(t, os.RemoveAll(filepath.Join(usb, "copies", "data")))
	d.Typed("backup verify", "is missing, and was repaired")
	if got := fixture.Glob(usb, "copies/data/*/*"); len(got) != len(copies) {
		t.Errorf("%d of %d copies are back", len(got), len(copies))
	}
	d.Typed("backup verify", "undamaged")

	first := backupPlace(d).Backups[0]
	d.Typed("restore --data new --at 2020-01-01 --from "+usb, "the oldest is of "+regexp.QuoteMeta(first.Format(archive.TimeFormat)))
	for _, index := range append(fixture.Glob(usb, "backups/*"), fixture.Glob(usb, "copies/backups/*")...) {
		require.OK(t, os.Remove(index))
	}
	d.Typed("backup create", "Last backup")
	d.Typed("alert list", "Backups have disappeared")

	d.Typed("backup forget "+usb, "Forgot")
	d.Typed("backup create --to "+usb, "has used this place before")
	d.Typed("backup create --take-over", "Last backup")
}

// A full disk is blamed on the right machine, and only a backup clears a backup's error.
func TestBackupKeepsItsError(t *testing.T) {
	t.Parallel()
	usb := filepath.Dir(fixture.RAMDisk(t, 16))
	d := newBackupFixture(t)
	d.Typed("backup create --to "+usb, "Last backup")
	bulk(d, 24)
	d.Typed("backup create", "no space left")
	d.Typed("backup verify", "")
	if got := backupPlace(d).Error; !strings.Contains(got, "no space left") {
		t.Errorf("after verify, the error is %q", got)
	}
	d.Typed("backup drill --dir "+usb, "no room for the restored copy in "+usb)
	if p := backupPlace(d); !p.Drill.IsZero() {
		t.Errorf("that counts as a drill: %+v", p)
	}
}
