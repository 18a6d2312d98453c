package desk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// IsRoot reports whether file systems can be mounted. Who runs the tests without
// that right has test/crash's TestWritesFail in place of what needs a disk of its own.
func IsRoot(t *testing.T) bool {
	if os.Geteuid() != 0 {
		t.Log("not root: no disk can be made; TestWritesFail covers failing writes")
		return false
	}
	return true
}

// RAMDisk mounts a small disk and returns a data folder on it.
func RAMDisk(t *testing.T, mib int) string {
	t.Helper()
	dir := t.TempDir()
	Run(t, "mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", mib), "keepmq-test", dir)
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	return filepath.Join(dir, "data")
}

// Fill takes all room on the disk of dir but so many bytes.
func Fill(t *testing.T, dir string, leave int64) (free func()) {
	t.Helper()
	name := filepath.Join(filepath.Dir(dir), "filler")
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := int64(st.Bavail)*st.Bsize - leave
	if leave == 0 {
		want += 64 << 20 // whatever is freed meanwhile, too
	}
	if _, err := io.CopyN(f, zeros{}, want); err != nil && !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { return len(p), nil }
