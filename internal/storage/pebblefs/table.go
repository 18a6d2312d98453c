package pebblefs

import (
	"bufio"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A tableFile is a table of the store while that writes it, in blocks of 4 KiB.
// Here many of them go into one system call: one for each was a sixth of what it
// cost to keep a message. What was written can be read once the file was synced
// or closed; the store does not read a table before.
type tableFile struct {
	f vfs.File
	w *bufio.Writer // keeps the first error, so that nothing is written after a gap; nil: closed
}

var _ vfs.File = (*tableFile)(nil)

// Space to write tables is lent: there are as many as flushes and compactions at a time.
var tableWriters = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 256<<10) }}

func newTableFile(f vfs.File, makeRoom func() bool) *tableFile {
	w := tableWriters.Get().(*bufio.Writer)
	w.Reset(roomWriter{f, makeRoom})
	return &tableFile{f, w}
}

func (f *tableFile) Write(p []byte) (int, error) { return f.w.Write(p) }

func (f *tableFile) Sync() error {
	if err := f.w.Flush(); err != nil {
		return err
	}
	return f.f.Sync()
}

func (f *tableFile) SyncData() error {
	if err := f.w.Flush(); err != nil {
		return err
	}
	return f.f.SyncData()
}

func (f *tableFile) SyncTo(length int64) (bool, error) {
	if err := f.w.Flush(); err != nil {
		return false, err
	}
	return f.f.SyncTo(length)
}

func (f *tableFile) Close() error {
	err := f.w.Flush()
	f.w.Reset(nil)
	tableWriters.Put(f.w)
	f.w = nil
	return errors.Join(err, f.f.Close())
}

// WriteAt is for files that are opened to be changed, and a table never is.
func (f *tableFile) WriteAt([]byte, int64) (int, error) {
	return 0, errors.New("a table is written from its beginning to its end")
}

func (f *tableFile) Read(p []byte) (int, error)              { return f.f.Read(p) }
func (f *tableFile) ReadAt(p []byte, off int64) (int, error) { return f.f.ReadAt(p, off) }
func (f *tableFile) Preallocate(off, length int64) error     { return f.f.Preallocate(off, length) }
func (f *tableFile) Stat() (vfs.FileInfo, error)             { return f.f.Stat() }
func (f *tableFile) Prefetch(off, length int64) error        { return f.f.Prefetch(off, length) }
func (f *tableFile) Fd() uintptr                             { return f.f.Fd() }
