package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// ErrNoRoomForDrill is a failure of a drill that says nothing about the backup.
var ErrNoRoomForDrill = errors.New("there is no room for the restored copy")

// A DrillReport describes the restored copy that a drill has checked.
type DrillReport struct {
	Backup   time.Time `json:"backup"`
	Orgs     int64     `json:"organisations"`
	Devices  int64     `json:"devices"`
	Audit    int64     `json:"audit_entries"`
	Queued   int64     `json:"queued_messages"`
	Retained int64     `json:"retained_messages"`
	Files    int64     `json:"artifact_files"` // each matches its digest
}

// drillPrefix begins the name of a drill's folder, and digits follow. The drill locks the folder itself before it writes there.
const drillPrefix = "keepmq-drill-"

// removeAbandonedDrills deletes the folders that this user's killed drills have left in dir, because they hold the master key.
func removeAbandonedDrills(dir string) error {
	entries, _ := os.ReadDir(dir) // a shared temporary folder need not be readable
	for _, entry := range entries {
		number, isDrill := strings.CutPrefix(entry.Name(), drillPrefix)
		if !isDrill || !entry.IsDir() || number == "" || strings.Trim(number, "0123456789") != "" {
			continue
		}
		folder, err := os.Open(filepath.Join(dir, entry.Name()))
		if err != nil {
			continue // it is another user's, or its drill has just ended
		}
		if lockAbandoned(folder) {
			err = os.RemoveAll(folder.Name())
		}
		if err := errors.Join(err, folder.Close()); err != nil {
			return fmt.Errorf("delete the copy of an earlier drill: %w", err)
		}
	}
	return nil
}

// lockAbandoned locks a drill's folder if it belongs to this user and its drill has ended. It reports whether it did.
func lockAbandoned(folder *os.File) bool {
	info, err := folder.Stat()
	if err != nil {
		return false
	}
	owner, _, err := system.Owner(info)
	if err != nil || owner != os.Geteuid() {
		return false
	}
	if _, err := folder.Readdirnames(1); err != nil {
		return false // an empty one may be about to be locked
	}
	return system.TryLock(folder) == nil
}

// Drill restores a backup into a temporary folder below dir, and starts the copy as
// Open does. It opens no port and never calls Run, so bridges, webhooks and mail
// stay silent. It checks the copy, and deletes it.
func Drill(ctx context.Context, dir string, src *backup.Source) (r DrillReport, err error) {
	c, log := config.Default(), slog.New(slog.DiscardHandler)
	if err := removeAbandonedDrills(cmp.Or(dir, os.TempDir())); err != nil {
		return r, err
	}
	if c.Data, err = os.MkdirTemp(dir, drillPrefix); err != nil {
		return r, err
	}
	lock, err := os.Open(c.Data)
	if err != nil {
		return r, errors.Join(err, os.Remove(c.Data))
	}
	defer lock.Close()
	_ = system.TryLock(lock) // where folders cannot be locked, no other drill takes this one for abandoned
	n := newSingle(newNode(c, "", log))
	defer func() { err = errors.Join(err, n.Close(), os.RemoveAll(c.Data)) }()
	err = Restore(ctx, c, src, log)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, engine.ErrDiskFull) || sqlite.IsFull(err) {
		return r, fmt.Errorf("%w in %s; choose another folder with --dir", ErrNoRoomForDrill, filepath.Dir(c.Data))
	}
	if err != nil {
		return r, err
	}
	if lost := src.Lost(); len(lost) > 0 {
		return r, fmt.Errorf("the backup lacks this: %s", strings.Join(lost, "; "))
	}
	if len(src.Borrowed) > 0 { // the other backups expire, and the server's own file may be bad
		return r, fmt.Errorf("only other backups have these artifacts intact; push them again, and make a backup: %s", strings.Join(src.Borrowed, "; "))
	}
	if src.Rows("ca_link") > 0 {
		n.config.Roles = []string{config.RoleServer}
	}
	if err := n.openOffline(ctx); err != nil {
		return r, errs.While("the copy does not start", err)
	}
	if found := n.folder.found.Reports; len(found) > 0 {
		return r, fmt.Errorf("the copy is damaged: %s", found[0])
	}
	messages, resume, err := n.engine.Snapshot()
	if err != nil {
		return r, err
	}
	resume()
	defer messages.Close()
	r = DrillReport{Backup: src.Time, Orgs: src.Rows("org"), Devices: src.Rows("device"), Audit: src.Rows("audit_event"), Files: src.Files}
	for _, org := range src.Orgs() {
		queued, retained, err := messages.Check(ctx, org)
		if err != nil {
			return r, fmt.Errorf("the messages of organisation %s: %w", org, err)
		}
		r.Queued, r.Retained = r.Queued+queued, r.Retained+retained
	}
	return r, errors.Join(errs.While("the audit record", n.audit.Verify(ctx)), n.ready(ctx))
}
