package proxyproto

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/keepmq/keepmq/internal/base/system"
)

// A Conn is a TCP connection whose header has been read. Only its remote address differs from the socket's.
type Conn struct {
	*net.TCPConn
	client netip.AddrPort
}

// RemoteAddr returns the client that the header named.
func (c *Conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.client) }

// NetConn returns the socket.
func (c *Conn) NetConn() net.Conn { return c.TCPConn }

// socketStream is the stream of a TCP connection.
type socketStream struct{ *net.TCPConn }

func (s socketStream) Peek(b []byte) (int, error) {
	raw, err := s.SyscallConn()
	if err != nil {
		return 0, err
	}
	var n int
	var peekErr error
	err = raw.Read(func(fd uintptr) (done bool) {
		for {
			n, peekErr = system.Peek(fd, b)
			if !errors.Is(peekErr, syscall.EINTR) {
				return !errors.Is(peekErr, syscall.EAGAIN)
			}
		}
	})
	switch {
	case err != nil:
		return 0, err
	case peekErr != nil:
		return 0, os.NewSyscallError("recvfrom", peekErr)
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}
