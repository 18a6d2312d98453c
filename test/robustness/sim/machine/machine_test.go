//go:build linux

package machine

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"unsafe"
)

// Without the simulator's build, these tests make the calls that its hooks would.

func create(t *testing.T, d *Disk, name, content string) {
	t.Helper()
	f, err := os.Create(filepath.Join(d.Dir(), name))
	check(err)
	defer f.Close()
	if errno := writeTo(d, f, content); errno != 0 {
		t.Fatal(errno)
	}
}

func writeTo(d *Disk, f *os.File, content string) syscall.Errno {
	_, errno := d.write(syscall.SYS_WRITE, [4]uintptr{f.Fd(), 0, uintptr(len(content))}, unsafe.Pointer(unsafe.StringData(content)))
	return errno
}

func syncPath(d *Disk, name string) { d.sync(d.inodeAt(filepath.Join(d.Dir(), name))) }

// The cases are the steps of replacing a file. Others have lost data by leaving one out:
// ClickHouse 111339 and 116316, and iNexus 32, the folder's sync; NATS 7564 and RobustMQ 2039, the file's.
func TestPowerCut(t *testing.T) {
	for _, c := range []struct {
		syncFile, syncFolder bool
		want                 []string
	}{
		{false, false, []string{"", "old"}},
		{true, false, []string{"new", "old"}},
		{false, true, []string{""}},
		{true, true, []string{"new"}},
	} {
		d := newDisk(t.TempDir())
		d.Restore(Image{{path: "x", mode: 0o600, content: []byte("old")}})
		create(t, d, "x.new", "new")
		if c.syncFile {
			syncPath(d, "x.new")
		}
		check(os.Rename(filepath.Join(d.Dir(), "x.new"), filepath.Join(d.Dir(), "x")))
		if c.syncFolder {
			syncPath(d, ".")
		}
		seen := map[string]bool{}
		for range 200 {
			seen[string(d.afterPowerCut()[0].content)] = true
		}
		if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, c.want) {
			t.Errorf("%+v: a power cut leaves %q", c, got)
		}
		if got := string(d.Snapshot()[0].content); got != "new" {
			t.Errorf("%+v: a crash leaves %q", c, got)
		}
	}
}

func TestFullDiskRefusesOnlyNewBlocks(t *testing.T) {
	d := newDisk(t.TempDir())
	create(t, d, "x", "first")
	f, err := os.OpenFile(filepath.Join(d.Dir(), "x"), os.O_WRONLY, 0)
	check(err)
	defer f.Close()
	d.Full = true
	if errno := writeTo(d, f, strings.Repeat("x", blockSize)); errno != 0 {
		t.Errorf("within the block: %v", errno)
	}
	if errno := writeTo(d, f, "x"); errno != syscall.ENOSPC {
		t.Errorf("beyond it: %v", errno)
	}
}
