package ballast

import (
	"syscall"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Amounts of free space on the disk of a data folder.
const (
	// RefuseBelow is where the server begins to refuse messages that must be stored.
	RefuseBelow = 128 << 20
	// ResumeAt is where it accepts them again. The gap between the two prevents flapping.
	ResumeAt = RefuseBelow + RefuseBelow/4
	// KeepFree is the space that imports, backups and other large writes leave for messages.
	KeepFree = ResumeAt + 32<<20
)

// CheckRoom refuses a large write that would leave less than KeepFree. The parameter what names the write, as in "this backup".
func CheckRoom(free, size int64, what string) error {
	if free-size >= KeepFree {
		return nil
	}
	return errs.Wrap(errs.Unavailable, syscall.ENOSPC,
		"the server's disk has no room for "+what+", because its last 192 MiB are kept for messages; free some space")
}
