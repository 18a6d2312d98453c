package system

import (
	"errors"
	"io/fs"
	"os"
	"time"
)

// TryLock is unsupported.
func TryLock(*os.File) error { return errors.ErrUnsupported }

// TryLockShared is unsupported.
func TryLockShared(*os.File) error { return errors.ErrUnsupported }

// Unlock is unsupported.
func Unlock(*os.File) error { return errors.ErrUnsupported }

// FreeBytes is unsupported.
func FreeBytes(string) (float64, error) { return 0, errors.ErrUnsupported }

// FreeBytesBeside is unsupported.
func FreeBytesBeside(*os.File) (int64, error) { return 0, errors.ErrUnsupported }

// Owner is unsupported.
func Owner(fs.FileInfo) (uid, gid int, err error) { return 0, 0, errors.ErrUnsupported }

// Limit is unsupported.
func Limit(Resource) (uint64, error) { return 0, errors.ErrUnsupported }

// CPUTime is unsupported.
func CPUTime() (time.Duration, error) { return 0, errors.ErrUnsupported }

// Peek is unsupported.
func Peek(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }

// SameDisk is unsupported, and reports false.
func SameDisk(_, _ fs.FileInfo) bool { return false }
