// Package durable makes files and folders survive a power cut.
//
// Syncing a file covers only its content. A name that was created, changed or removed needs a sync of its folder.
package durable

import (
	"errors"
	"io"
	"os"
)

// syncEvery keeps one sync of gigabytes from stalling the logs on the same disk.
const syncEvery = 8 << 20

// Sync syncs files or folders in order, and stops at the first error. It does not work on Windows.
func Sync(paths ...string) error {
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// CopyN writes size bytes from r to f, and syncs as it goes. It returns io.EOF if r has fewer.
func CopyN(f *os.File, r io.Reader, size int64) error {
	for left := size; left > 0; left -= syncEvery {
		if _, err := io.CopyN(f, r, min(left, syncEvery)); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}
