package node

import "golang.org/x/sys/unix"

// preferLarge says whether a piece of memory is to have large pages from now on. A system
// without them ignores it.
func preferLarge(at, size uintptr, yes bool) {
	advice := unix.MADV_NOHUGEPAGE
	if yes {
		advice = unix.MADV_HUGEPAGE
	}
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, at, size, uintptr(advice))
}
