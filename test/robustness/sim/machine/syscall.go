//go:build linux

package machine

import (
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	sectorSize = 512 // is written whole or not at all
	blockSize  = 4096
	diskBlocks = 100 << 30 / blockSize
)

// ReplacedCalls are the system calls of processes that go to SystemCall. The value says whether the second argument is a pointer.
var ReplacedCalls = map[uintptr]bool{
	unix.SYS_WRITE:           true,
	unix.SYS_PWRITE64:        true,
	unix.SYS_STATFS:          true,
	unix.SYS_FSTATFS:         true,
	unix.SYS_FSYNC:           false,
	unix.SYS_FDATASYNC:       false,
	unix.SYS_FALLOCATE:       false,
	unix.SYS_SYNC_FILE_RANGE: false,
	unix.SYS_NANOSLEEP:       false,
	unix.SYS_CLOCK_NANOSLEEP: false,
}

// SystemCall carries out one of the ReplacedCalls on the caller's machine.
func SystemCall(trap uintptr, args [4]uintptr, buffer unsafe.Pointer) (uintptr, syscall.Errno) {
	d := current().machine.Disk
	switch trap {
	case unix.SYS_WRITE, unix.SYS_PWRITE64:
		return d.write(trap, args, buffer)
	case unix.SYS_FSYNC, unix.SYS_FDATASYNC:
		d.fsync(args[0])
	case unix.SYS_STATFS, unix.SYS_FSTATFS:
		usage := unix.Statfs_t{Bsize: blockSize, Frsize: blockSize, Blocks: diskBlocks}
		if !d.Full {
			usage.Bfree, usage.Bavail = diskBlocks/2, diskBlocks/2
		}
		*(*unix.Statfs_t)(buffer) = usage
	case unix.SYS_FALLOCATE: // it reserves nothing, so giving the space up does not help a full disk
		if d.Full {
			return 0, syscall.ENOSPC
		}
	case unix.SYS_NANOSLEEP, unix.SYS_CLOCK_NANOSLEEP: // SQLite waits for a lock
		time.Sleep(20 * time.Millisecond)
	}
	return 0, 0
}

// fileOf returns the record of an open file, and its size.
func (d *Disk) fileOf(fd uintptr) (*inode, int64) {
	var info unix.Stat_t
	check(unix.Fstat(int(fd), &info))
	if n := d.index[info.Ino]; n != nil {
		return n, info.Size
	}
	if _, here := d.pathOf(fd); !here {
		return nil, 0
	}
	return d.inodeAt(pathOfDescriptor(fd)), info.Size
}

// pathOf returns the path of an open file below Dir, and false if it lies elsewhere.
func (d *Disk) pathOf(fd uintptr) (string, bool) {
	path, err := os.Readlink(pathOfDescriptor(fd))
	check(err)
	return strings.CutPrefix(path, d.Dir())
}

func (d *Disk) write(trap uintptr, args [4]uintptr, buffer unsafe.Pointer) (uintptr, syscall.Errno) {
	fd, length, offset := args[0], int64(args[2]), int64(args[3])
	if n, size := d.fileOf(fd); n != nil {
		if trap == unix.SYS_WRITE {
			offset, _ = unix.Seek(int(fd), 0, io.SeekCurrent) // it cannot fail on a file
		}
		allocated := (size + blockSize - 1) / blockSize * blockSize
		if d.Full && offset+length > allocated {
			return 0, syscall.ENOSPC
		}
		n.written = append(n.written, extent{offset, offset + length})
	}
	written, _, errno := syscall.RawSyscall6(trap, fd, uintptr(buffer), args[2], args[3], 0, 0)
	return written, errno
}

func (d *Disk) fsync(fd uintptr) {
	n, _ := d.fileOf(fd)
	if n == nil {
		return
	}
	if d.OnSync != nil {
		path, _ := d.pathOf(fd)
		d.OnSync(path)
	}
	time.Sleep(d.Slow + 100*time.Microsecond + rand.N(3*time.Millisecond))
	d.sync(n)
}
