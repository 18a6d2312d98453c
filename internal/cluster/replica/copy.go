package replica

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// A Copy is a temporary copy of a group's state, outside its group. Unlike in a replica, damage in
// it is an ordinary error and does not end the process.
type Copy struct {
	Dir     string
	kv      *KV
	control *Control // nil for other groups
}

// OpenCopy opens the copy of a KV in dir.
func OpenCopy(dir string) (*Copy, error) {
	// Changes stay in memory: the memtable is allocated as it grows, and is too large to be flushed.
	db, err := pebble.Open(dir, &pebble.Options{
		ErrorIfNotExists:            true,
		DisableWAL:                  true,
		DisableAutomaticCompactions: true,
		DisableTableStats:           true,
		MemTableSize:                1 << 30,
		L0StopWritesThreshold:       math.MaxInt32,
		Logger:                      silentLogger{},
	})
	if err != nil {
		return nil, err
	}
	kv, err := newKV(db)
	if err != nil {
		return nil, err
	}
	return &Copy{Dir: dir, kv: kv}, nil
}

// OpenControlCopy opens the copy of a Control in dir. Apply reads new files from stage.
func OpenControlCopy(ctx context.Context, dir string, stage Stage) (*Copy, error) {
	files, err := openFiles(filepath.Join(dir, FilesFolder), localCopier{from: stage, to: Stage(filepath.Join(dir, "staged"))})
	if err != nil {
		return nil, err
	}
	history, err := OpenCopy(filepath.Join(dir, HistoryFolder))
	if err != nil {
		return nil, err
	}
	database, err := sqlite.OpenReplica(ctx, filepath.Join(dir, DatabaseFile))
	if err != nil {
		return nil, errors.Join(err, history.Close())
	}
	return &Copy{Dir: dir, kv: history.kv, control: &Control{database: database, history: history.kv, files: files}}, nil
}

// Apply is as in group.Machine, but ignores the roster.
func (c *Copy) Apply(index uint64, change []byte) error {
	switch {
	case c.control == nil:
		return c.kv.Apply(index, change)
	case change[0] == partRoster:
		return nil
	}
	return c.control.Apply(index, change)
}

// Database brings the schema in the copy of a Control up to date, and returns the database.
func (c *Copy) Database(ctx context.Context) (store.DB, error) {
	return c.control.database.Lead(ctx, func(_ []byte, commit func(uint64) error) error { return commit(math.MaxInt64) })
}

// DB returns the Pebble store. In the copy of a Control, it holds history.
func (c *Copy) DB() *pebble.DB { return c.kv.db }

// Commit writes b to the copy alone.
func (c *Copy) Commit(b *pebble.Batch) error { return b.Commit(pebble.NoSync) }

// Close closes the copy, and leaves its folder to the caller.
func (c *Copy) Close() error {
	if c.control != nil {
		return c.control.Close()
	}
	return c.kv.Close()
}

// CopyClosed copies a state that is not open into the new folder to, which may be on another disk.
// Tables and artifacts never change, so they become symbolic links.
func CopyClosed(from, to string) error {
	from, err := filepath.Abs(from)
	if err != nil {
		return err
	}
	return fs.WalkDir(os.DirFS(from), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		case strings.HasSuffix(name, ".sst"), strings.HasPrefix(name, FilesFolder+"/"):
			return os.Symlink(filepath.Join(from, name), filepath.Join(to, name))
		}
		return copyFile(filepath.Join(from, name), filepath.Join(to, name))
	})
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// A localCopier is the Copier of a Copy. A file that the node has not staged stays missing.
type localCopier struct{ from, to Stage }

func (localCopier) Enabled() bool                          { return true }
func (c localCopier) Stage() Stage                         { return c.to }
func (localCopier) Distribute(context.Context, File) error { return errors.ErrUnsupported }

func (c localCopier) Fetch(_ uint64, file File) (uint64, error) {
	f, err := c.from.Open(file)
	if err != nil {
		return 0, unlessMissing(err)
	}
	defer f.Close()
	_, err = c.to.Write(file, f)
	return 0, err
}

// silentLogger ignores Pebble's reports. The read that meets damage returns an error too.
type silentLogger struct{}

func (silentLogger) Infof(string, ...any)  {}
func (silentLogger) Errorf(string, ...any) {}
func (silentLogger) Fatalf(string, ...any) {}
