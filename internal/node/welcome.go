package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/keyring"
)

const welcomeFile = "welcome"

// KeepWelcome seals the text of a start into the data folder, in place of the previous one.
func (n *Node) KeepWelcome(text []byte) error {
	sealed, err := keyring.SealOffline(n.folder.path, welcomeFile, text)
	if err != nil {
		return err
	}
	return n.folder.write(welcomeFile, sealed, 0o600)
}

// ReadWelcome returns what KeepWelcome kept in a data folder. The server may be running.
func ReadWelcome(dir string) ([]byte, error) {
	sealed, err := os.ReadFile(filepath.Join(dir, welcomeFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errs.E(errs.NotFound, "data folder %s: no server has started there with --service; start it, or give --data", dir)
	case errors.Is(err, fs.ErrPermission):
		return nil, errs.E(errs.Denied, "data folder %s: permission denied; run this with sudo", dir)
	case err != nil:
		return nil, err
	}
	return keyring.OpenOffline(dir, welcomeFile, sealed)
}
