package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/engine/embedded"
	"github.com/keepmq/keepmq/internal/keyring"
	"github.com/keepmq/keepmq/internal/store/sqlite"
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
	if running := unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil; running {
		return nil, nil
	}
	files, err := embedded.Inspect(f.join(messagesFolder))
	for _, name := range files {
		repairable = append(repairable, filepath.Join(messagesFolder, name))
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
