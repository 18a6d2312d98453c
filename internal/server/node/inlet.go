package node

import (
	"errors"
	"net"
	"sync"
	"time"
)

// An inlet is a listener for connections that arrived some other way.
type inlet struct {
	addr   func() net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newInlet(addr func() net.Addr) *inlet {
	return &inlet{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// give waits until nc is accepted. It closes nc if the inlet closes first.
func (l *inlet) give(nc net.Conn) {
	select {
	case l.conns <- nc:
	case <-l.closed:
		nc.Close()
	}
}

// offer reports whether nc was accepted within the time wait. If not, the caller keeps it.
func (l *inlet) offer(nc net.Conn, wait time.Duration) bool {
	select {
	case l.conns <- nc:
		return true
	case <-l.closed:
		return false
	case <-time.After(wait):
		return false
	}
}

func (l *inlet) Accept() (net.Conn, error) {
	select {
	case nc := <-l.conns:
		return nc, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *inlet) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *inlet) Addr() net.Addr { return l.addr() }

// noAddr is the address of an inlet that stands for no port.
func noAddr() net.Addr { return &net.TCPAddr{} }

// acceptEach calls take for each connection of ln, on its own goroutine. It returns when ln is closed and all calls have returned.
func acceptEach(ln net.Listener, take func(net.Conn)) {
	var taking sync.WaitGroup
	defer taking.Wait()
	for {
		nc, err := ln.Accept()
		switch {
		case err == nil:
			taking.Go(func() { take(nc) })
		case errors.Is(err, net.ErrClosed):
			return
		default: // most likely out of file descriptors, so wait instead of giving up
			time.Sleep(100 * time.Millisecond)
		}
	}
}
