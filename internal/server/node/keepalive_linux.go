package node

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// watch has the system look after who is silent, as silence says, on every connection
// of a listener: on Linux they have it from that. The net package would make four
// system calls for each.
var watch = func(_, _ string, c syscall.RawConn) error {
	var failed error
	set := func(fd uintptr, level, option, value int) {
		failed = errors.Join(failed, unix.SetsockoptInt(int(fd), level, option, value))
	}
	err := c.Control(func(fd uintptr) {
		set(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
		set(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(silence.Idle.Seconds()))
		set(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(silence.Interval.Seconds()))
		set(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, silence.Count)
	})
	return errors.Join(err, failed)
}
