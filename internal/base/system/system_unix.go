//go:build unix

package system

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// TryLock takes an exclusive advisory lock, which ends when f is closed. If another open
// file has a lock, the error is syscall.EWOULDBLOCK.
func TryLock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) }

// TryLockShared is TryLock for a lock that several may hold.
func TryLockShared(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) }

// Unlock ends f's lock.
func Unlock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_UN) }

// FreeBytes returns the space that an ordinary user has left on the file system of path.
func FreeBytes(path string) (float64, error) {
	var s unix.Statfs_t
	err := unix.Statfs(path, &s)
	return float64(s.Bavail) * float64(s.Bsize), err
}

// FreeBytesBeside is FreeBytes for an open file, which may have been moved.
func FreeBytesBeside(f *os.File) (int64, error) {
	var s unix.Statfs_t
	err := unix.Fstatfs(int(f.Fd()), &s)
	return int64(s.Bavail) * int64(s.Bsize), err
}

// Owner returns the user and the group of a file.
func Owner(info fs.FileInfo) (uid, gid int, err error) {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, 0, errors.ErrUnsupported
	}
	return int(s.Uid), int(s.Gid), nil
}

// SameDisk reports whether two files are on one file system.
func SameDisk(a, b fs.FileInfo) bool {
	x, knowsA := a.Sys().(*syscall.Stat_t)
	y, knowsB := b.Sys().(*syscall.Stat_t)
	return knowsA && knowsB && x.Dev == y.Dev
}

// Limit returns the process's soft limit for a resource.
func Limit(r Resource) (uint64, error) {
	numbers := [...]int{OpenFiles: unix.RLIMIT_NOFILE, DataBytes: unix.RLIMIT_DATA, AddressBytes: unix.RLIMIT_AS}
	var limit unix.Rlimit
	err := unix.Getrlimit(numbers[r], &limit)
	return limit.Cur, err
}

// CPUTime returns the user and system time that the process has used.
func CPUTime() (time.Duration, error) {
	var usage unix.Rusage
	err := unix.Getrusage(unix.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), err
}

// Peek reads from a socket, and leaves the bytes there for the next read.
func Peek(socket uintptr, b []byte) (int, error) {
	n, _, err := syscall.Recvfrom(int(socket), b, syscall.MSG_PEEK)
	return n, err
}
