package crash

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/server/backup/archive"
)

// What is missing from a place is reported, although every backup there can still be restored.
func TestBackupNoticesWhatIsGone(t *testing.T) {
	t.Parallel()
	d, usb := newBackupDesk(t), t.TempDir()
	d.typed("backup create --to "+usb, "Last backup")
	copies := glob(usb, "copies/data/*/*")
	d.must(os.RemoveAll(filepath.Join(usb, "copies", "data")))
	d.typed("backup verify", "is missing, and was repaired")
	if got := glob(usb, "copies/data/*/*"); len(got) != len(copies) {
		t.Errorf("%d of %d copies are back", len(got), len(copies))
	}
	d.typed("backup verify", "undamaged")

	first := d.place().Backups[0]
	d.typed("restore --data new --at 2020-01-01 --from "+usb, "the oldest is of "+regexp.QuoteMeta(first.Format(archive.TimeFormat)))
	for _, index := range append(glob(usb, "backups/*"), glob(usb, "copies/backups/*")...) {
		d.must(os.Remove(index))
	}
	d.typed("backup create", "Last backup")
	d.typed("alert list", "Backups have disappeared")

	d.typed("backup forget "+usb, "Forgot")
	d.typed("backup create --to "+usb, "has used this place before")
	d.typed("backup create --take-over", "Last backup")
}

// A full disk is blamed on the right machine, and only a backup clears a backup's error.
func TestBackupKeepsItsError(t *testing.T) {
	t.Parallel()
	usb := filepath.Dir(ramDisk(t, 16))
	d := newBackupDesk(t)
	d.typed("backup create --to "+usb, "Last backup")
	d.bulk(24)
	d.typed("backup create", "no space left")
	d.typed("backup verify", "")
	if got := d.place().Error; !strings.Contains(got, "no space left") {
		t.Errorf("after verify, the error is %q", got)
	}
	d.typed("backup drill --dir "+usb, "no room for the restored copy in "+usb)
	if p := d.place(); !p.Drill.IsZero() {
		t.Errorf("that counts as a drill: %+v", p)
	}
}
