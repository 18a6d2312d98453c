package tcpack

import (
	"errors"

	"golang.org/x/sys/unix"
)

// progress returns how many bytes the peer has acknowledged, and how many are still unacknowledged.
// Bytes that are acknowledged between the two system calls make the sum too small, never too large.
func progress(raw socket) (acked, queued uint64, err error) {
	var infoErr, queueErr error
	err = raw.Control(func(fd uintptr) {
		var info *unix.TCPInfo
		info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if infoErr != nil {
			return
		}
		var n int
		n, queueErr = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		acked, queued = info.Bytes_acked, uint64(max(n, 0))
	})
	return acked, queued, errors.Join(err, infoErr, queueErr)
}

func disableLinger(raw socket) {
	// Both calls fail only if the socket is closed already.
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	})
}

func limitUnsent(raw socket, bytes int) {
	// Both calls fail only if the socket is closed already, or is not TCP.
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
	})
}
