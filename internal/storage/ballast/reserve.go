// Package ballast holds back disk space in a file, and gives it up bit by bit when
// the disk is full. The first half is for any write. The second half is only for
// urgent changes: revoking, locking and deleting.
package ballast

import (
	"crypto/rand"
	"io"
	"os"
	"sync"

	"github.com/keepmq/keepmq/internal/base/system"
)

// Size is how much a full reserve holds.
const Size = 32 << 20

const (
	slice  = 128 << 10 // released at a time: whatever filled the disk takes what is left over
	margin = 8 << 20   // Fill leaves this much free
)

// A Reserve is a file of unused space. It is safe for concurrent use.
type Reserve struct {
	mu       sync.Mutex // guards the fields below
	file     *os.File
	size     int64
	critical bool
}

// Open opens the reserve in the file path. On a full disk it gives up all its
// space, so that the stores can recover. Call Fill once they are open.
func Open(path string) (*Reserve, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	r := &Reserve{file: f}
	if r.free() < Size {
		err = f.Truncate(0)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return r, nil
}

func (r *Reserve) free() int64 {
	free, err := system.FreeBytesBeside(r.file)
	if err != nil {
		return Size + margin // unknown: the allocation will tell
	}
	return free
}

// Fill takes as much of the missing space as the disk can spare.
func (r *Reserve) Fill() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fill()
}

func (r *Reserve) fill() {
	want := min(Size, r.size+r.free()-margin)
	if want <= r.size {
		return
	}
	err := allocate(r.file, want)
	if err != nil { // random bytes, which a file system cannot compress
		_, err = io.CopyN(io.NewOffsetWriter(r.file, r.size), rand.Reader, want-r.size)
	}
	if err == nil {
		r.size, r.critical = want, r.critical && want <= Size/2
	}
}

// Release frees a little space, and reports whether it did.
func (r *Reserve) Release(urgent bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.critical = r.size <= Size/2
	if r.size == 0 || r.critical && !urgent {
		return false
	}
	r.size = max(0, r.size-slice)
	if r.file.Truncate(r.size) != nil {
		return false
	}
	_ = r.file.Sync() // journaling file systems reuse the blocks only after a commit
	return true
}

// Critical reports whether the disk is full and only the urgent half is left.
func (r *Reserve) Critical() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.critical {
		r.fill()
	}
	return r.critical
}

// Close closes the file, which keeps its space.
func (r *Reserve) Close() error { return r.file.Close() }
