package dbrepair

import (
	"errors"
	"io"
	"io/fs"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A folder reads and writes whole files of a store.
type folder struct {
	fs  vfs.FS
	dir string
}

func (d folder) path(name string) string { return d.fs.PathJoin(d.dir, name) }

// read returns a file, or nil if it does not exist.
func (d folder) read(name string) ([]byte, error) {
	f, err := d.fs.Open(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// replace writes a file atomically.
func (d folder) replace(name string, b []byte) error {
	tmp := d.path("REPLACEMENT")
	f, err := d.fs.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := d.fs.Rename(tmp, d.path(name)); err != nil {
		return err
	}
	return d.sync()
}

func (d folder) remove(name string) error {
	if err := d.fs.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// keep links a file into the folder aside, if it exists and is not there yet.
func (d folder) keep(name, aside string) error {
	if err := d.fs.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	err := vfs.LinkOrCopy(d.fs, d.path(name), d.fs.PathJoin(aside, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return folder{d.fs, aside}.sync()
}

func (d folder) sync() error {
	f, err := d.fs.OpenDir(d.dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// numberOf returns the number in a name such as 000012.log.
func numberOf(name, suffix string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, ok && err == nil
}
