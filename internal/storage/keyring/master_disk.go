package keyring

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// MasterName is the name of the master key's file in a data folder.
const MasterName = "master.key"

// readMaster reads the file at path, without unlocking it.
func readMaster(path string) (masterFile, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) {
		return masterFile{}, errs.Wrap(errs.Unavailable, err, "the master key "+path+" cannot be read by the user that runs KeepMQ; make that user its owner")
	}
	if err != nil {
		return masterFile{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return masterFile{}, err
	}
	if !info.Mode().IsRegular() {
		return masterFile{}, errs.E(errs.Unavailable, "the master key %s is not a file", path)
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 && runtime.GOOS != "windows" {
		return masterFile{}, errs.E(errs.Unavailable, "the master key %s is open to other users (mode %04o); run: chmod 600 %s", path, mode, path)
	}
	text, err := io.ReadAll(io.LimitReader(f, masterLimit+1))
	if err != nil {
		return masterFile{}, err
	}
	file, err := parseMaster(text)
	if err != nil {
		return masterFile{}, damagedMaster(path, err)
	}
	return file, nil
}

func damagedMaster(path string, err error) error {
	return errs.Wrap(errs.Unavailable, err, "the master key "+path+" is damaged; put it back from your copy")
}

// createMaster creates the file atomically: it is written and synced under
// another name and then linked, which never replaces a file. If another
// process was faster, that process's key is used.
func createMaster(dir string) error {
	keys, err := new(masterKeys).withNewKey()
	if err != nil {
		return fmt.Errorf("make master key: %w", err)
	}
	text, err := keys.plainText(nil)
	if err != nil {
		return fmt.Errorf("make master key: %w", err)
	}
	defer clear(text)
	tmp := filepath.Join(dir, leftover+rand.Text())
	if err := writeSynced(tmp, text); err != nil {
		return errs.Wrap(errs.Unavailable, err, "the master key could not be written to "+dir+"; check that the folder exists, is writable and has space")
	}
	err = os.Link(tmp, filepath.Join(dir, MasterName))
	_ = os.Remove(tmp) // otherwise the next start does
	if err != nil && !exists(filepath.Join(dir, MasterName)) {
		return errs.Wrap(errs.Unavailable, err, "the master key could not be put into "+dir)
	}
	// Commit point: only now may something be wrapped with it.
	return syncDir(dir)
}

// followLink returns the file that path stands for. Replacing the link itself would move
// the key into the data folder, and leave the operator's file behind without the new keys.
func followLink(path string) string {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return path // there is no such file yet
	}
	return target
}

// replaceFile replaces a file whole or not at all. The caller must sync its folder.
func replaceFile(path string, text []byte) error {
	tmp := filepath.Join(filepath.Dir(path), leftover+rand.Text())
	if err := writeSynced(tmp, text); err != nil {
		return err
	}
	err := os.Rename(tmp, path)
	if err != nil {
		_ = os.Remove(tmp) // otherwise the next start does
	}
	return err
}

func writeSynced(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(path)
	}
	return err
}

func syncDir(dir string) error {
	if runtime.GOOS == "windows" { // folders cannot be synced there
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

// missing reports whether path does not exist. Unlike exists, it follows links.
func missing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

const leftover = MasterName + ".new-"

// removeLeftovers removes keys that a crash kept from becoming the master key.
// Nothing was ever wrapped with them.
func removeLeftovers(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), leftover) {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}
