package crash

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A disk is a file with an ext4 file system in it, mounted.
type disk struct {
	t           testing.TB
	image, path string
}

func newDisk(t *testing.T, mib int64) *disk {
	t.Helper()
	d := &disk{t: t, image: filepath.Join(t.TempDir(), "image"), path: t.TempDir()}
	f, err := os.Create(d.image)
	if err == nil {
		err = errors.Join(f.Truncate(mib<<20), f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	fixture.Run(t, "mkfs.ext4", "-q", d.image)
	d.mount()
	t.Cleanup(func() { _ = unix.Unmount(d.path, unix.MNT_DETACH) })
	return d
}

func (d *disk) data() string { return filepath.Join(d.path, "data") }

// mount takes a new loop device. mount -o loop would take the image's old one while another
// test's mount namespace still holds that, and with it the file system that was cut off.
func (d *disk) mount() {
	d.t.Helper()
	out, err := exec.CommandContext(d.t.Context(), "losetup", "--find", "--show", d.image).Output()
	if err != nil {
		d.t.Fatalf("losetup: %v", err)
	}
	device := strings.TrimSpace(string(out))
	defer fixture.Run(d.t, "losetup", "--detach", device) // it stays until it is unmounted
	fixture.Run(d.t, "mount", device, d.path)
}

// cut cuts the disk off from its power: nothing more is written, neither data
// nor journal.
func (d *disk) cut() {
	d.t.Helper()
	f, err := os.Open(d.path)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	const ext4Shutdown, noLogFlush = 0x8004587d, 2
	flags := uint32(noLogFlush)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ext4Shutdown, uintptr(unsafe.Pointer(&flags))); errno != 0 {
		d.t.Fatalf("cut %s: %v", d.path, errno)
	}
}

// again mounts the disk as the machine does when its power is back.
func (d *disk) again() {
	d.t.Helper()
	fixture.Run(d.t, "umount", d.path)
	d.mount()
}
