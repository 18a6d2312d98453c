package netpoll

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// An epoll is the system's, which tells of connections that can be read.
type epoll struct {
	fd   int
	over int // can be read when it is closed

	parking parking
}

func (p *epoll) open() error {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return fmt.Errorf("poll: %w", os.NewSyscallError("epoll_create1", err))
	}
	over, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		unix.Close(fd)
		return fmt.Errorf("poll: %w", os.NewSyscallError("eventfd", err))
	}
	p.fd, p.over = fd, over
	if err := unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, over, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(over)}); err != nil {
		p.free()
		return fmt.Errorf("poll: %w", os.NewSyscallError("epoll_ctl", err))
	}
	if err := p.parking.open(fd); err != nil {
		p.free()
		return fmt.Errorf("poll: %w", err)
	}
	return nil
}

// close ends all waiting.
func (p *epoll) close() {
	_, _ = unix.Write(p.over, []byte{1, 0, 0, 0, 0, 0, 0, 0})
}

// free is called when nobody waits any more, or will.
func (p *epoll) free() {
	_ = p.parking.file.Close() // it may be nil
	unix.Close(p.over)
	unix.Close(p.fd)
}

type events struct {
	n   int
	all [batch]unix.EpollEvent
}

// at returns the descriptor that an event is of, and whether the peer sends no more.
func (e *events) at(i int) (fd int, over bool) {
	const end = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR
	return int(e.all[i].Fd), e.all[i].Events&end != 0
}

// look takes the events that are there, and reports whether there are any.
func (e *events) look(p *epoll) bool {
	n, err := sysEvents(p.fd, e.all[:])
	if e.n = n; err != nil || e.closed(p) {
		e.n = 0 // wait will find that out
	}
	return e.n > 0
}

// wait waits until there are events, or p is closed.
func (e *events) wait(p *epoll) error {
	for {
		n, err := unix.EpollWait(p.fd, e.all[:], -1)
		e.n = max(n, 0)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return os.NewSyscallError("epoll_wait", err)
		case e.closed(p):
			return net.ErrClosed
		default:
			return nil
		}
	}
}

func (e *events) closed(p *epoll) bool {
	for i := range e.n {
		if int(e.all[i].Fd) == p.over {
			return true
		}
	}
	return false
}

// A table finds connections by their descriptor. What it finds may be another
// one than the one that an event was of, if that was closed meanwhile: it looks
// and finds nothing.
type table struct {
	pages [1 << 12]atomic.Pointer[page]
	mu    sync.Mutex // held by who adds a page
}

const pageSize = 1 << 10

type page [pageSize]atomic.Pointer[Conn]

func (t *table) get(fd int) *Conn {
	if p := t.pages[fd/pageSize].Load(); p != nil {
		return p[fd%pageSize].Load()
	}
	return nil
}

func (t *table) set(fd int, c *Conn) {
	at := &t.pages[fd/pageSize]
	p := at.Load()
	if p == nil {
		t.mu.Lock()
		if p = at.Load(); p == nil {
			p = new(page)
			at.Store(p)
		}
		t.mu.Unlock()
	}
	p[fd%pageSize].Store(c)
}

// remove forgets c, unless its descriptor is another's already.
func (t *table) remove(c *Conn) {
	fd := c.socket.fd
	if p := t.pages[fd/pageSize].Load(); p != nil {
		p[fd%pageSize].CompareAndSwap(c, nil)
	}
}
