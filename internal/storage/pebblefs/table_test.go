package pebblefs

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// block is what the store writes of a table at a time.
const block = 4101

// writeTable writes a table of so many blocks through the guard, and returns what
// should be in it.
func writeTable(t *testing.T, fs vfs.FS, blocks int) (vfs.File, []byte, error) {
	t.Helper()
	g := &Guard{fs: fs, fail: func(err error) { t.Error(err) }}
	g.armed.Store(true)
	f, err := g.Create("000007.sst", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	var all []byte
	for i := range blocks {
		p := bytes.Repeat([]byte{byte(i)}, block)
		all = append(all, p...)
		if _, err := f.Write(p); err != nil {
			return f, all, err
		}
		clear(p) // whoever writes may use it again
	}
	return f, all, nil
}

func readTable(t *testing.T, fs vfs.FS) []byte {
	t.Helper()
	f, err := fs.Open("000007.sst")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	all, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// A table reaches the disk in few calls, whole, and in order: after each way to
// ask for it.
func TestTableFile(t *testing.T) {
	for name, settle := range map[string]func(vfs.File) error{
		"sync":      vfs.File.Sync,
		"sync data": vfs.File.SyncData,
		"sync to":   func(f vfs.File) error { _, err := f.SyncTo(1); return err },
		"close":     vfs.File.Close,
	} {
		t.Run(name, func(t *testing.T) {
			mem, calls := vfs.NewMem(), 0
			counting := errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileWrite {
					calls++
				}
				return nil
			})
			f, want, err := writeTable(t, errorfs.Wrap(mem, counting), 1000)
			if err != nil {
				t.Fatal(err)
			}
			if err := settle(f); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(readTable(t, mem), want) {
				t.Error("the file has not what was written")
			}
			if calls > 20 {
				t.Errorf("%d calls for %d bytes", calls, len(want))
			}
			if name != "close" {
				if err := f.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// Who writes a table learns of every write that failed, at the latest when it
// must be durable, and nothing is written behind the gap.
func TestTableFileFails(t *testing.T) {
	for _, good := range []int{0, 3} { // writes that succeed before
		mem, calls := vfs.NewMem(), 0
		failing := errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpFileWrite {
				return nil
			}
			if calls++; calls == good+1 { // the disk is full for a moment
				return syscall.ENOSPC
			}
			return nil
		})
		f, want, err := writeTable(t, errorfs.Wrap(mem, failing), 1000)
		if err == nil {
			t.Errorf("after %d writes: nobody hears that a write failed", good)
		}
		for what, settle := range map[string]func() error{"sync": f.Sync, "sync data": f.SyncData} {
			if err := settle(); !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("after %d writes: %s: %v", good, what, err)
			}
		}
		if err := f.Close(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("after %d writes: close: %v", good, err)
		}
		got := readTable(t, mem)
		if !bytes.HasPrefix(want, got) || calls != good+1 {
			t.Errorf("after %d writes: %d bytes and %d calls, and not the beginning of the table", good, len(got), calls)
		}
	}
}

// What is not a table is written as it comes: the log's writes are few and large,
// and a sync waits for them.
func TestOnlyTablesWait(t *testing.T) {
	g := &Guard{fs: vfs.NewMem(), fail: func(err error) { t.Error(err) }}
	for _, name := range []string{"000001.log", "MANIFEST-000002", "OPTIONS-000003", "000004.sst.tmp"} {
		f, err := g.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, waits := f.(*tableFile); waits != strings.HasSuffix(name, ".sst") {
			t.Errorf("%s: %T", name, f)
		}
		f.Close()
	}
}
