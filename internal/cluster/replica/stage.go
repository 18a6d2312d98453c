package replica

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmq/keepmq/internal/base/durable"
)

// The content of a file does not pass through the log. A majority of the replicas first stages a copy,
// and then a small change names the file by its digest. A replica without a copy fetches one.

// stageLife is how long a staged file waits for its change.
const stageLife = 24 * time.Hour

// ErrWrongDigest says that a copy does not have the expected content.
var ErrWrongDigest = errors.New("the copy has another digest")

// A File describes the content of a file.
type File struct {
	ID     string // its name while it is staged
	Name   string // its name afterwards
	Size   int64
	Digest []byte // SHA-256
}

// A Copier moves the content of files between the replicas of the control group.
type Copier interface {
	// Enabled reports whether all nodes can take part.
	Enabled() bool
	// Stage returns this node's Stage.
	Stage() Stage
	// Distribute returns once a majority has staged a file that this node has staged.
	Distribute(ctx context.Context, f File) error
	// Fetch stages the file of the change at index. If the others no longer have it, it
	// returns a later index by which the file is removed, and otherwise 0.
	Fetch(index uint64, f File) (removedBy uint64, err error)
}

// A Stage is a folder of files that wait for their change.
type Stage string

func (s Stage) path(f File) string { return filepath.Join(string(s), fmt.Sprintf("%x", f.ID)) }

// Open opens a staged file.
func (s Stage) Open(f File) (*os.File, error) { return os.Open(s.path(f)) }

// Write durably stages a file, and returns f with its digest. If f has one already, the content must match it.
func (s Stage) Write(f File, r io.Reader) (File, error) {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return f, err
	}
	out, err := os.CreateTemp(string(s), "partial-")
	if err != nil {
		return f, err
	}
	defer os.Remove(out.Name())
	defer out.Close()
	h := sha256.New()
	if err := durable.CopyN(out, io.TeeReader(r, h), f.Size); err != nil {
		return f, err
	}
	if f.Digest != nil && !bytes.Equal(f.Digest, h.Sum(nil)) {
		return f, ErrWrongDigest
	}
	f.Digest = h.Sum(nil)
	if err := os.Rename(out.Name(), s.path(f)); err != nil {
		return f, err
	}
	return f, durable.Sync(string(s), filepath.Dir(string(s)))
}

// Sweep removes what failed uploads have left.
func (s Stage) Sweep() {
	entries, _ := os.ReadDir(string(s)) // the first upload makes the folder
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > stageLife {
			_ = os.Remove(filepath.Join(string(s), e.Name())) // the next call tries again
		}
	}
}

// obtain makes sure that a file is staged, unless it is in its place already or will be removed.
func (f *files) obtain(index uint64, file File) error {
	if _, err := os.Stat(f.copier.Stage().path(file)); err == nil {
		return nil
	}
	if !filepath.IsLocal(file.Name) {
		return fmt.Errorf("%q is outside the folder", file.Name)
	}
	if digest, err := digestOf(filepath.Join(f.dir, file.Name)); err == nil && bytes.Equal(digest, file.Digest) {
		return nil
	}
	removedBy, err := f.copier.Fetch(index, file)
	f.incompleteUntil = max(f.incompleteUntil, removedBy)
	return err
}

// OpenFile opens a complete file by its name. It may run beside Apply.
func (c *Control) OpenFile(name string) (*os.File, error) { return os.OpenInRoot(c.files.dir, name) }

// FilesApplied returns the index of the last change to the files. It may run beside Apply.
func (c *Control) FilesApplied() uint64 {
	c.files.mu.Lock()
	defer c.files.mu.Unlock()
	return c.files.applied
}
