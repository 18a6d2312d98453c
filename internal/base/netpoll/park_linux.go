package netpoll

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// A parking lets a worker wait for an epoll in Go's scheduler, without holding a processor.
//
// It is a second epoll, which Go's own poller watches. The first epoll is registered in it with EPOLLONESHOT, and
// only a worker that parks arms it. So the events of a busy server never reach Go's poller.
type parking struct {
	file *os.File
	raw  syscall.RawConn
}

func (k *parking) open(watched int) error {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil { // or os.NewFile would not poll it
		_ = unix.Close(fd)
		return os.NewSyscallError("fcntl", err)
	}
	k.file = os.NewFile(uintptr(fd), "epoll")
	if err := unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, watched, &unix.EpollEvent{Events: unix.EPOLLONESHOT}); err != nil {
		return os.NewSyscallError("epoll_ctl", err)
	}
	k.raw, err = k.file.SyscallConn()
	return err
}

// park returns when p has events, or is closed. After an error it returns at once, and the caller waits in the system.
func (p *epoll) park() {
	armed := false
	_ = p.parking.raw.Read(func(fd uintptr) (done bool) {
		if !armed {
			armed = true
			err := unix.EpollCtl(int(fd), unix.EPOLL_CTL_MOD, p.fd, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT})
			if err != nil {
				return true
			}
		}
		var event [1]unix.EpollEvent
		n, err := sysEvents(int(fd), event[:]) // taking the event disarms it
		return n > 0 || err != nil
	})
}
