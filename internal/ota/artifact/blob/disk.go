package blob

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"syscall"

	"github.com/keepmq/keepmq/internal/base/durable"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const (
	incoming  = "incoming"
	headroom  = 256 << 20 // of the disk, which uploads leave for messages
	syncEvery = 8 << 20   // one sync of gigabytes would stall those of the broker
)

type disk struct {
	dir     string
	replica Replica // if not nil, it makes all changes to dir
}

func openDisk(dir string) (*disk, error) {
	d := &disk{dir: dir}
	return d, os.RemoveAll(d.path(incoming))
}

func (d *disk) path(name string) string { return filepath.Join(d.dir, name) }

func (d *disk) room(size int64) error {
	free, err := system.FreeBytes(filepath.Dir(d.dir))
	if err != nil {
		return err
	}
	if free < float64(size+headroom) {
		return errs.Wrap(errs.Unavailable, syscall.ENOSPC, "the server's disk has no room for this file; delete old versions, or ask the operator for more space")
	}
	return nil
}

func (d *disk) put(_ context.Context, name string, size int64, r io.Reader) error {
	if d.replica != nil {
		if err := d.room(size); err != nil {
			return err
		}
		return d.replica.Put(name, size, r)
	}
	folder := filepath.Dir(d.path(name))
	if err := d.room(size); err != nil {
		return err
	}
	if err := os.MkdirAll(d.path(incoming), 0o700); err != nil {
		return err
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(d.path(incoming), "")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	for left := size; left > 0 && err == nil; left -= syncEvery {
		err = d.room(left)
		if err == nil {
			_, err = io.CopyN(f, r, min(left, syncEvery))
		}
		if err == nil {
			err = f.Sync()
		}
	}
	closeErr := f.Close()
	if err != nil {
		return err
	}
	if closeErr != nil {
		return closeErr
	}
	if err := os.Rename(f.Name(), d.path(name)); err != nil {
		return err
	}
	return durable.Sync(folder, d.dir, filepath.Dir(d.dir))
}

func (d *disk) open(_ context.Context, name string, offset int64) (io.ReadCloser, int64, error) {
	f, err := os.Open(d.path(name))
	if err != nil {
		return nil, 0, err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = f.Seek(offset, io.SeekStart)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, size, nil
}

func (d *disk) list(_ context.Context, org auth.OrgID) ([]string, error) {
	return d.matching(cmp.Or(string(org), "."), objectName)
}

func (d *disk) listParts(context.Context) ([]string, error) { return d.matching(partsFolder, partName) }

func (d *disk) matching(folder string, pattern *regexp.Regexp) (names []string, err error) {
	err = fs.WalkDir(os.DirFS(d.dir), folder, func(name string, _ fs.DirEntry, err error) error {
		if pattern.MatchString(name) {
			names = append(names, name)
		}
		return unlessMissing(err)
	})
	return names, err
}

func (d *disk) remove(_ context.Context, name string) error {
	if d.replica != nil {
		return d.replica.Remove(name)
	}
	return unlessMissing(os.Remove(d.path(name)))
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
