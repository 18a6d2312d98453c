package netpoll

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// A socket is a descriptor that is closed when nobody uses it any more: its number
// may be another connection's from then on.
type socket struct {
	fd     int
	use    atomic.Int32 // by how many, and shut
	corked atomic.Bool
}

// shut is added to use by close.
const shut = 1 << 30

func (s *socket) hold() bool {
	for {
		n := s.use.Load()
		if n >= shut {
			return false
		}
		if s.use.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (s *socket) release() {
	if s.use.Add(-1) == shut {
		unix.Close(s.fd)
	}
}

// close may be called more than once.
func (s *socket) close() {
	if s.hold() {
		if s.corked.Swap(false) { // close alone would drop the held bytes if any are unread
			_ = unix.Shutdown(s.fd, unix.SHUT_WR)
		}
		s.use.Or(shut)
		s.release()
	}
}

func (s *socket) cork() {
	if s.hold() {
		s.corked.Store(true)
		_ = unix.SetsockoptInt(s.fd, unix.IPPROTO_TCP, unix.TCP_CORK, 1) // it only saves work
		s.release()
	}
}

func (s *socket) quickAck() {
	if s.hold() {
		sysQuickAck(s.fd)
		s.release()
	}
}

func (s *socket) control(f func(fd uintptr)) error {
	if !s.hold() {
		return net.ErrClosed
	}
	defer s.release()
	f(uintptr(s.fd))
	return nil
}

// local returns the address on our side, if it is still open.
func (s *socket) local() netip.AddrPort {
	if !s.hold() {
		return netip.AddrPort{}
	}
	defer s.release()
	a, _ := unix.Getsockname(s.fd) // nil: it is none of these
	switch a := a.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port))
	}
	return netip.AddrPort{}
}

// read reads what is there, or returns ErrAgain.
func (s *socket) read(b []byte) (int, error) {
	if !s.hold() {
		return 0, net.ErrClosed
	}
	defer s.release()
	for {
		n, err := sysRead(s.fd, b)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			return 0, ErrAgain
		case err != nil:
			return 0, os.NewSyscallError("read", err)
		case n == 0 && len(b) > 0:
			return 0, io.EOF
		default:
			return n, nil
		}
	}
}

// write writes what the system takes, or returns ErrAgain.
func (s *socket) write(b []byte) (int, error) {
	if !s.hold() {
		return 0, net.ErrClosed
	}
	defer s.release()
	for {
		n, err := sysWrite(s.fd, b)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EAGAIN):
			return 0, ErrAgain
		case err != nil:
			return 0, os.NewSyscallError("write", err)
		default:
			return n, nil
		}
	}
}

// open takes the descriptor over, and has the system tell when it can be read.
func (c *Conn) open() error {
	nc := c.nc.Load()
	if nc == nil {
		return net.ErrClosed
	}
	raw, err := nc.SyscallConn()
	if err != nil {
		return err
	}
	ctl := raw.Control(func(fd uintptr) {
		c.socket.fd, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
	})
	if err = errors.Join(ctl, os.NewSyscallError("dup", err)); err != nil {
		return err
	}
	c.p.conns.set(c.socket.fd, c)
	if err := c.watch(unix.EPOLL_CTL_ADD, unix.EPOLLIN); err != nil {
		c.shut()
		c.socket.use.Store(0)
		return err
	}
	return nil
}

// watch has the system tell of what.
func (c *Conn) watch(op int, what uint32) error {
	fd := c.socket.fd
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(c.p.epoll.fd, op, fd, &unix.EpollEvent{
		Events: what | unix.EPOLLRDHUP | unix.EPOLLET, Fd: int32(fd),
	}))
}

// tellRoom has the system tell, once more, when more can be written.
func (c *Conn) tellRoom() error {
	if !c.socket.hold() {
		return net.ErrClosed
	}
	defer c.socket.release()
	return c.watch(unix.EPOLL_CTL_MOD, unix.EPOLLIN|unix.EPOLLOUT)
}
