//go:build linux

package machine

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"
)

const (
	// window is how many bytes may be written to a connection and not yet read.
	window = 256 << 10
	// The least time that a segment takes within a site, and between two.
	nearDelay = 200 * time.Microsecond
	farDelay  = 20 * time.Millisecond
)

// A route is one direction between two machines.
type route struct{ from, to *Machine }

func (r route) open() bool { return !r.from.off && !r.to.off && r.from.network.cuts[r] == 0 }

// delay draws the time for one segment. One in 200 is retransmitted.
func (r route) delay() time.Duration {
	delay := nearDelay + rand.N(time.Millisecond)
	if r.from.site != r.to.site {
		delay += farDelay
	}
	if rand.N(200) == 0 {
		delay += rand.N(40 * time.Millisecond)
	}
	return delay
}

// Cut holds back all that one machine sends to another, until heal is called. As with TCP, a connection
// loses nothing from its middle: it stalls, and goes on afterwards unless an end has given up.
func (n *Network) Cut(from, to *Machine) (heal func()) {
	n.cuts[route{from, to}]++
	return func() {
		n.cuts[route{from, to}]--
		n.resumeStreams()
	}
}

// Reset breaks the connections between two machines, and drops what is under way.
func (n *Network) Reset(a, b *Machine) {
	for _, s := range n.streams {
		if s.route == (route{a, b}) || s.route == (route{b, a}) {
			s.reset = true
			s.wake()
		}
	}
}

// resumeStreams has all readers and writers look at their routes again.
func (n *Network) resumeStreams() {
	n.streams = slices.DeleteFunc(n.streams, func(s *stream) bool { return s.readerClosed && s.writerClosed })
	for _, s := range n.streams {
		s.wake()
	}
}

// A stream is one direction of a connection.
type stream struct {
	route
	segments           []segment
	unread             int // bytes
	readable, writable chan struct{}

	readerClosed, writerClosed, reset bool
}

// A segment without data ends its stream.
type segment struct {
	data    []byte
	arrives time.Time
}

func (n *Network) newStream(r route) *stream {
	s := &stream{route: r, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
	n.streams = append(n.streams, s)
	return s
}

func (s *stream) send(data []byte) {
	s.segments = append(s.segments, segment{data, time.Now().Add(s.delay())})
	s.unread += len(data)
	if len(s.segments) == 1 {
		signal(s.readable)
	}
}

func (s *stream) wake() {
	signal(s.readable)
	signal(s.writable)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// wait waits for a signal or a time. The zero time never comes.
func wait(c chan struct{}, until time.Time) {
	if until.IsZero() {
		<-c
		return
	}
	select {
	case <-c:
	case <-time.After(time.Until(until)):
	}
}

func passed(t time.Time) bool { return !t.IsZero() && time.Until(t) <= 0 }

// A conn is one end of a connection. Like TLS above it, it has one reader and one writer at a time.
type conn struct {
	in, out                     *stream
	local, remote               net.Addr
	readDeadline, writeDeadline time.Time
}

func socketError(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }

func (c *conn) Read(b []byte) (int, error) {
	s := c.in
	for {
		until := c.readDeadline
		switch {
		case s.readerClosed:
			return 0, socketError("read", net.ErrClosed)
		case s.reset:
			return 0, socketError("read", syscall.ECONNRESET)
		case passed(c.readDeadline):
			return 0, socketError("read", os.ErrDeadlineExceeded)
		case len(s.segments) == 0 || !s.open():
		case passed(s.segments[0].arrives):
			return s.take(b)
		case until.IsZero() || s.segments[0].arrives.Before(until):
			until = s.segments[0].arrives
		}
		wait(s.readable, until)
	}
}

// take reads from the first segment.
func (s *stream) take(b []byte) (int, error) {
	first := &s.segments[0]
	if first.data == nil {
		return 0, io.EOF
	}
	n := copy(b, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		s.segments = s.segments[1:]
	}
	s.unread -= n
	signal(s.writable)
	return n, nil
}

func (c *conn) Write(b []byte) (int, error) {
	s := c.out
	for {
		switch {
		case s.writerClosed:
			return 0, socketError("write", net.ErrClosed)
		case s.reset, s.readerClosed && s.unread > 0 && s.open() && c.in.open():
			return 0, socketError("write", syscall.EPIPE)
		case passed(c.writeDeadline):
			return 0, socketError("write", os.ErrDeadlineExceeded)
		case len(b) == 0:
			return 0, nil
		case s.unread < window:
			s.send(bytes.Clone(b))
			return len(b), nil
		}
		wait(s.writable, c.writeDeadline)
	}
}

func (c *conn) Close() error {
	if c.out.writerClosed {
		return socketError("close", net.ErrClosed)
	}
	c.in.readerClosed, c.out.writerClosed = true, true
	c.out.send(nil)
	c.in.wake()
	c.out.wake()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // it never fails
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.readDeadline = t
	signal(c.in.readable)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline = t
	signal(c.out.writable)
	return nil
}

type listener struct {
	owner   *Process
	port    int
	backlog []*conn
	changed chan struct{}
	closed  bool
}

func splitAddress(address string) (host string, port int, err error) {
	host, digits, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	port, err = strconv.Atoi(digits)
	return host, port, err
}

// Listen replaces net.Listen.
func Listen(address string) (net.Listener, error) {
	p := current()
	_, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	if p.machine.listeners[port] != nil {
		return nil, socketError("listen", syscall.EADDRINUSE)
	}
	l := &listener{owner: p, port: port, changed: make(chan struct{}, 1)}
	p.machine.listeners[port] = l
	p.sockets = append(p.sockets, l)
	return l, nil
}

func (l *listener) Addr() net.Addr { return l.owner.machine.socketAddress(l.port) }

func (l *listener) Accept() (net.Conn, error) {
	for !l.closed && len(l.backlog) == 0 {
		<-l.changed
	}
	if l.closed {
		return nil, socketError("accept", net.ErrClosed)
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	if l.closed {
		return socketError("close", net.ErrClosed)
	}
	l.closed = true
	close(l.changed)
	delete(l.owner.machine.listeners, l.port)
	for _, c := range l.backlog {
		_ = c.Close() // it cannot have been closed before
	}
	return nil
}

// Dial replaces net.Dial. It knows no names but the machines' addresses.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	p := current()
	host, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	from, to := p.machine, p.machine.network.machines[host]
	if to == nil || network != "tcp" {
		return nil, socketError("dial", syscall.ENETUNREACH)
	}
	there, back := route{from, to}, route{to, from}
	for pause := there.delay() + back.delay(); ; pause = time.Second {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, socketError("dial", ctx.Err())
		}
		if there.open() && back.open() {
			break
		}
	}
	l := to.listeners[port]
	if l == nil {
		return nil, socketError("dial", syscall.ECONNREFUSED)
	}
	from.lastPort++
	near := &conn{in: from.network.newStream(back), out: from.network.newStream(there), local: from.socketAddress(from.lastPort), remote: l.Addr()}
	far := &conn{in: near.out, out: near.in, local: near.remote, remote: near.local}
	p.sockets = append(p.sockets, near)
	l.owner.sockets = append(l.owner.sockets, far)
	l.backlog = append(l.backlog, far)
	signal(l.changed)
	return near, nil
}
