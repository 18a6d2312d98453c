package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/storage/dbrepair"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// InspectFiles checks the files of a stopped server without changing them. It
// returns the damaged files that the next start will repair, or the reason why it
// will refuse. It skips a running server, which checked its files when it started.
func InspectFiles(data string) (repairable []string, err error) {
	f := folder{path: data}
	lock, err := os.Open(f.join("lock"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if running := system.TryLockShared(lock) != nil; running {
		return nil, nil
	}
	for _, dir := range []string{messagesFolder, historyFolder} {
		plan, failed := dbrepair.Inspect(vfs.Default, f.join(dir))
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", dir, failed))
			continue
		}
		for _, found := range plan.Findings {
			repairable = append(repairable, filepath.Join(dir, found.File))
		}
	}
	v, database := sqlite.Verify(f.join(sqliteFile))
	if v.Corrected > 0 {
		repairable = append(repairable, sqliteFile)
	}
	if f.established() {
		err = errors.Join(err, keyring.CheckMaster(data))
	}
	return repairable, errors.Join(err, database)
}
