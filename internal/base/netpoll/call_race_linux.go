//go:build race

package netpoll

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// The race detector has to know what was read and written, and in which order.
// It does so by way of syscall, as for the other end of the connection.

func sysRead(fd int, b []byte) (int, error)  { return syscall.Read(fd, b) }
func sysWrite(fd int, b []byte) (int, error) { return syscall.Write(fd, b) }

func sysEvents(fd int, all []unix.EpollEvent) (int, error) { return unix.EpollWait(fd, all, 0) }

func sysQuickAck(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) }
