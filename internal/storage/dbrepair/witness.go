package dbrepair

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	markFile   = "SYNCED"
	markSize   = 16 << 10 // allocated up front, so that it can be written on a full disk
	copyPrefix = "COPY-"  // of the manifest's copy
	maxLogs    = 32       // more than can wait for a flush
)

// A Witness is the file system of a running store. It records how far each log
// is synced, and keeps a copy of the manifest.
//
// It never syncs its own files, so a commit still costs one sync. They survive
// the death of the process. After a power cut they may lag, which weakens the
// evidence for the last seconds but never raises a false alarm.
type Witness struct {
	vfs.FS
	folder folder
	owner  func(key []byte) []byte

	// Used only by Commit.
	file   vfs.File
	places map[string]int // of each owner in mark.owners
	stamp  evidence
	buffer []byte

	mu   sync.Mutex // guards mark
	mark evidence
}

// NewWitness returns the file system to open the store in dir with. owner returns
// who a key belongs to, or nil.
func NewWitness(fsys vfs.FS, dir string, owner func(key []byte) []byte) *Witness {
	return &Witness{FS: fsys, folder: folder{fsys, dir}, owner: owner, places: map[string]int{},
		mark: evidence{at: uint64(time.Now().UnixMicro())}}
}

// Commit applies b to db. Every write must go through it, one at a time.
func (w *Witness) Commit(db *pebble.DB, b *pebble.Batch, o *pebble.WriteOptions) error {
	if err := b.LogData(w.stampFor(b), nil); err != nil {
		return err
	}
	if err := db.Apply(b, o); err != nil || !o.Sync {
		return err
	}
	w.mu.Lock()
	w.buffer = w.mark.append(w.buffer[:0])
	w.mu.Unlock()
	if w.file == nil {
		return w.openMark()
	}
	_, err := w.file.WriteAt(w.buffer, 0)
	return err
}

// openMark replaces the last run's mark, whose logs Pebble has flushed by now.
func (w *Witness) openMark() (err error) {
	if err := w.folder.replace(markFile, slices.Concat(w.buffer, make([]byte, markSize))); err != nil {
		return err
	}
	w.file, err = w.OpenReadWrite(w.folder.path(markFile), vfs.WriteCategoryUnspecified)
	return err
}

// stampFor returns the evidence that b carries.
func (w *Witness) stampFor(b *pebble.Batch) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	m, s := &w.mark, &w.stamp
	m.at = max(m.at+1, uint64(time.Now().UnixMicro()))
	*s = evidence{at: m.at, logs: m.logs[len(m.logs)-1:], owners: s.owners[:0]}
	var previous string
	for r := b.Reader(); ; {
		_, key, _, ok, _ := r.Next() // Apply reports a malformed batch
		if !ok {
			break
		}
		owner := w.owner(key)
		if len(owner) == 0 || string(owner) == previous {
			continue
		}
		i, known := w.places[string(owner)]
		if !known {
			i = len(m.owners)
			w.places[string(owner)] = i
			m.owners = append(m.owners, lastWrite{owner: string(owner)})
		}
		last := &m.owners[i]
		if previous = last.owner; last.at != m.at {
			s.owners = append(s.owners, *last)
			last.at = m.at
		}
	}
	w.buffer = s.append(w.buffer[:0])
	return w.buffer
}

// Close closes the mark file. Call it after closing the store.
func (w *Witness) Close() error {
	if w.file == nil {
		return nil
	}
	return errors.Join(w.file.Sync(), w.file.Close())
}

// Create implements vfs.FS.
func (w *Witness) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := w.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	if base := w.PathBase(name); strings.HasPrefix(base, manifestPrefix) {
		second, err := w.FS.Create(w.folder.path(copyPrefix+base), c)
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		return &manifestFile{File: f, second: second}, nil
	}
	return w.watch(f, name), nil
}

// ReuseForWrite implements vfs.FS.
func (w *Witness) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := w.FS.ReuseForWrite(from, to, c)
	if err != nil {
		return nil, err
	}
	return w.watch(f, to), nil
}

// Remove implements vfs.FS. A manifest's copy goes with it.
func (w *Witness) Remove(name string) error {
	if base := w.PathBase(name); strings.HasPrefix(base, manifestPrefix) {
		if err := w.folder.remove(copyPrefix + base); err != nil {
			return err
		}
	}
	return w.FS.Remove(name)
}

// watch follows the syncs of f if it is a log.
func (w *Witness) watch(f vfs.File, name string) vfs.File {
	number, ok := numberOf(w.PathBase(name), ".log")
	if !ok {
		return f
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	logs := w.mark.logs
	w.mark.logs = append(logs[max(0, len(logs)-maxLogs):], syncedLog{number: number, after: w.mark.at - 1})
	return &logFile{File: f, w: w, number: number}
}

// A logFile tells its Witness how much of it is synced.
type logFile struct {
	vfs.File
	w               *Witness
	number, written uint64
}

func (f *logFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written += uint64(n)
	return n, err
}

func (f *logFile) Sync() error     { return f.synced(f.File.Sync()) }
func (f *logFile) SyncData() error { return f.synced(f.File.SyncData()) }

func (f *logFile) synced(err error) error {
	f.w.mu.Lock()
	defer f.w.mu.Unlock()
	for i := range f.w.mark.logs {
		if l := &f.w.mark.logs[i]; l.number == f.number && err == nil {
			l.size = f.written
		}
	}
	return err
}

// A manifestFile copies what it has synced to a second file. The copy is never
// ahead of the manifest, so a manifest that is shorter than its copy is damaged.
type manifestFile struct {
	vfs.File
	second   vfs.File
	unsynced []byte
}

func (f *manifestFile) Write(p []byte) (int, error) {
	f.unsynced = append(f.unsynced, p...)
	return f.File.Write(p)
}

func (f *manifestFile) Sync() error {
	if err := f.File.Sync(); err != nil {
		return err
	}
	_, err := f.second.Write(f.unsynced)
	f.unsynced = nil
	return err
}

func (f *manifestFile) Close() error { return errors.Join(f.File.Close(), f.second.Close()) }
