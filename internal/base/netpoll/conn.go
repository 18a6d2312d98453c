package netpoll

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/proxyproto"
)

// A Conn is a connection that can be polled. It lies below TLS, if there is any.
//
// Until Start it is like the one it was made of. From then on it has a descriptor of
// its own, which only the poller watches: Go's runtime watches those of the net
// package, and would wake a thread for everything that comes.
type Conn struct {
	Reader
	nc     atomic.Pointer[net.TCPConn] // until it has started or is closed
	remote netip.AddrPort
	socket socket
	inline atomic.Bool // Write does not wait
	over   atomic.Bool // the peer sends no more: after what is there comes the end
	closed atomic.Bool

	readBy  deadline
	writeBy deadline
	waiter  atomic.Pointer[chan struct{}] // has a call that waits look again; nil: none does

	// Of who reads.
	dry   bool    // less was there than there was room for
	waits bool    // see WaitOnRead
	ahead *[]byte // what was read and not asked for yet is in it; nil: nothing
	left  []byte  // of ahead

	mu   sync.Mutex // guards rest, and is held by who writes
	rest []byte     // written, and not taken by the system yet
}

// Wrap makes nc a connection that can be polled, if it is of a kind that can: a TCP
// connection, with or without a PROXY header.
func (p *Poller) Wrap(nc net.Conn) net.Conn {
	t, ok := nc.(*net.TCPConn)
	if proxied, isProxied := nc.(*proxyproto.Conn); isProxied {
		t, ok = proxied.TCPConn, true
	}
	if !ok || p == nil {
		return nc
	}
	c := &Conn{Reader: Reader{p: p}, remote: addrPort(nc.RemoteAddr())}
	c.nc.Store(t)
	return c
}

func addrPort(a net.Addr) netip.AddrPort {
	t, _ := a.(*net.TCPAddr) // nil: it is closed
	return t.AddrPort()
}

// LocalAddr is net.Conn's.
func (c *Conn) LocalAddr() net.Addr {
	if nc := c.nc.Load(); nc != nil {
		return nc.LocalAddr()
	}
	var a netip.AddrPort
	if c.polled.Load() { // else it was closed before it had a socket
		a = c.socket.local()
	}
	return net.TCPAddrFromAddrPort(a)
}

// RemoteAddr is net.Conn's.
func (c *Conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// Start has h read the connection from now on, also what is there already. Nobody
// else may be reading.
func (c *Conn) Start(h Handler) error {
	c.handler = h
	c.state.Store(running) // what comes is seen to below
	if err := c.open(); err != nil {
		c.state.Store(idle)
		return err
	}
	c.polled.Store(true)
	if c.closed.Load() { // meanwhile: Close may not have seen the descriptor
		c.shut()
	}
	if c.mu.TryLock() { // else somebody writes with it, and the next one sees to it
		_ = c.forget() // it lives on
		c.mu.Unlock()
	}
	c.serve(&c.p.apart) // TLS may have read something
	return nil
}

// forget closes what the net package has of the connection, if that is still there.
func (c *Conn) forget() error {
	if nc := c.nc.Swap(nil); nc != nil {
		return nc.Close()
	}
	return nil
}

// Read is net.Conn's. After Start it returns ErrAgain rather than wait.
func (c *Conn) Read(b []byte) (int, error) {
	if !c.polled.Load() {
		return c.readFirst(b)
	}
	if c.ahead != nil {
		return c.takeAhead(b), nil
	}
	if c.waits {
		return c.readWaiting(b)
	}
	if c.readBy.passed() {
		return 0, os.ErrDeadlineExceeded
	}
	if c.dry && !c.over.Load() { // what comes after that makes the connection ready again
		c.dry = false
		return 0, ErrAgain
	}
	if len(b) >= aheadSize {
		n, err := c.socket.read(b)
		c.dry = err == nil && n < len(b)
		return n, err
	}
	lent := aheads.Get().(*[]byte)
	n, err := c.socket.read(*lent)
	c.dry = err == nil && n < len(*lent)
	if n == 0 {
		aheads.Put(lent)
		return 0, err
	}
	c.ahead, c.left = lent, (*lent)[:n]
	return c.takeAhead(b), nil // an error comes again
}

// WaitOnRead has Read wait for the peer again, until the read deadline that is set when it is
// called. It is for a closing handshake: the Handler must have ended, and only one goroutine
// may read and write from then on.
func (c *Conn) WaitOnRead() { c.waits = true }

// readWaiting reads after WaitOnRead.
func (c *Conn) readWaiting(b []byte) (int, error) {
	look := make(chan struct{}, 1)
	c.waiter.Store(&look) // before the read, or what comes right after it would go unnoticed
	defer c.waiter.Store(nil)
	for !c.readBy.passed() {
		n, err := c.socket.read(b)
		if !errors.Is(err, ErrAgain) {
			return n, err
		}
		c.readBy.await(look)
	}
	return 0, os.ErrDeadlineExceeded
}

// readFirst reads before Start.
func (c *Conn) readFirst(b []byte) (int, error) {
	nc := c.nc.Load()
	if nc == nil {
		return 0, net.ErrClosed
	}
	for {
		n, err := nc.Read(b)
		if n > 0 || !c.readBy.isOff(err, nc.SetReadDeadline) {
			return n, err
		}
	}
}

// TLS reads a record's first bytes and then some more. What a client has sent in
// many records is read with one call, into a buffer that is lent until it is empty.
const aheadSize = 16 << 10

var aheads = sync.Pool{New: func() any { b := make([]byte, aheadSize); return &b }}

// takeAhead takes of what was read ahead.
func (c *Conn) takeAhead(b []byte) int {
	n := copy(b, c.left)
	if c.left = c.left[n:]; len(c.left) == 0 {
		aheads.Put(c.ahead)
		c.ahead, c.left = nil, nil
	}
	return n
}

// Inline says whether Write may return before the system has taken everything: it
// then keeps the rest, which Drain writes.
func (c *Conn) Inline(yes bool) { c.inline.Store(yes) }

// Pending reports whether a rest is kept.
func (c *Conn) Pending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.rest) > 0
}

// maxRest bounds the rest that is kept. Whoever goes on writing beyond it pays no
// heed to Pending.
const maxRest = 256 << 10

var errRest = errors.New("poll: too much is written that the peer does not read")

// Write is net.Conn's, but see Inline.
func (c *Conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.polled.Load() {
		return c.writeFirst(b)
	}
	_ = c.forget() // it lives on
	if !c.inline.Load() {
		if err := c.drain(); err != nil {
			return 0, err
		}
		return c.writeAll(b)
	}
	done := 0
	if len(c.rest) == 0 {
		var err error
		if done, err = c.writeNow(b); err != nil && !errors.Is(err, ErrAgain) {
			return done, err
		}
	}
	if len(c.rest)+len(b)-done > maxRest {
		return done, errRest
	}
	c.rest = append(c.rest, b[done:]...)
	return len(b), nil
}

// writeFirst writes before Start.
func (c *Conn) writeFirst(b []byte) (done int, err error) {
	nc := c.nc.Load()
	if nc == nil {
		return 0, net.ErrClosed
	}
	for {
		n, err := nc.Write(b[done:])
		done += n
		if !c.writeBy.isOff(err, nc.SetWriteDeadline) {
			return done, err
		}
	}
}

// writeNow writes what the system takes. It returns ErrAgain if that is not all.
func (c *Conn) writeNow(b []byte) (done int, err error) {
	for done < len(b) && err == nil {
		if c.writeBy.passed() {
			return done, os.ErrDeadlineExceeded
		}
		var n int
		n, err = c.socket.write(b[done:])
		done += n
	}
	return done, err
}

// writeAll waits until the system has taken all of b.
func (c *Conn) writeAll(b []byte) (done int, err error) {
	for {
		n, err := c.writeNow(b[done:])
		done += n
		if !errors.Is(err, ErrAgain) {
			return done, err
		}
		if err := c.awaitRoom(); err != nil {
			return done, err
		}
	}
}

// awaitRoom waits until it is worth to try and write again.
func (c *Conn) awaitRoom() error {
	look := make(chan struct{}, 1)
	c.waiter.Store(&look)
	defer c.waiter.Store(nil)
	if err := c.tellRoom(); err != nil { // also if there is room by now
		return err
	}
	c.writeBy.await(look)
	return nil
}

// look has a call that waits try again.
func (c *Conn) look() {
	if w := c.waiter.Load(); w != nil {
		select {
		case *w <- struct{}{}:
		default: // it will
		}
	}
}

// Drain writes the rest that is kept, within the write deadline.
func (c *Conn) Drain() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.drain()
}

func (c *Conn) drain() error {
	if len(c.rest) == 0 {
		return nil
	}
	_, err := c.writeAll(c.rest)
	c.rest = nil
	return err
}

// SetDeadline is net.Conn's.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline is net.Conn's. After Start a deadline that passes calls nobody:
// Kick does.
func (c *Conn) SetReadDeadline(t time.Time) error {
	if nc := c.nc.Load(); nc != nil && !c.polled.Load() {
		return c.readBy.put(t, nc.SetReadDeadline)
	}
	return c.readBy.put(t, nil)
}

// SetWriteDeadline is net.Conn's.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	defer c.look()
	if nc := c.nc.Load(); nc != nil { // also after Start: somebody may still write with it
		return c.writeBy.put(t, nc.SetWriteDeadline)
	}
	return c.writeBy.put(t, nil)
}

// Cork announces Close. What is written until then shares a packet with the end of the connection.
func (c *Conn) Cork() {
	if c.polled.Load() {
		c.socket.cork()
	}
}

// QuickAck has TCP acknowledge what was read now, and not with the next write. A peer with Nagle's algorithm waits for that.
func (c *Conn) QuickAck() {
	if c.polled.Load() {
		c.socket.quickAck()
	}
}

// Control calls f with the descriptor of the socket, like syscall.RawConn's.
func (c *Conn) Control(f func(fd uintptr)) error {
	if c.polled.Load() {
		return c.socket.control(f)
	}
	nc := c.nc.Load()
	if nc == nil {
		return net.ErrClosed
	}
	raw, err := nc.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(f)
}

// Close closes the connection. Its handler finds that out, whoever calls.
func (c *Conn) Close() error {
	c.closed.Store(true)
	err := c.forget()
	if c.polled.Load() {
		c.shut()
	}
	c.Kick()
	return err
}

// shut ends the use of the descriptor.
func (c *Conn) shut() {
	c.p.conns.remove(c)
	c.socket.close()
	c.look()
}
