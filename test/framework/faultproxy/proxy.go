// Package faultproxy is a TCP proxy for tests that hangs, cuts and delays. It listens on the loopback
// address, and connects only to it.
package faultproxy

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"
)

// A Direction is one half of every connection.
type Direction int

// The directions.
const (
	Requests Direction = iota // from the client to the server
	Replies
)

// A Proxy forwards to any number of servers. Its faults apply to all its connections.
type Proxy struct {
	workers sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	changed   *sync.Cond
	listeners map[string]net.Listener // by target
	links     map[*link]struct{}
	hung      [2]bool
	delay     time.Duration
	triggers  [2]trigger
	closed    bool
}

// A link joins a client's connection to the proxy's connection to the server.
type link struct {
	client, server net.Conn
	cut            bool // guarded by Proxy.mu
}

type trigger struct {
	remaining int
	fault     func()
}

// New returns a Proxy that ends with the test.
func New(t testing.TB) *Proxy {
	p := &Proxy{listeners: map[string]net.Listener{}, links: map[*link]struct{}{}}
	p.changed = sync.NewCond(&p.mu)
	t.Cleanup(p.close)
	return p
}

// Forward returns an address of the proxy that forwards to target, which must be a port of localhost.
func (p *Proxy) Forward(target string) (string, error) {
	host, port, err := net.SplitHostPort(target)
	if err != nil || host != "localhost" && host != "127.0.0.1" {
		return "", fmt.Errorf("the proxy forwards only to the loopback address, not to %s", target)
	}
	target = net.JoinHostPort("127.0.0.1", port)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return "", net.ErrClosed
	}
	if p.listeners[target] == nil {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return "", err
		}
		p.listeners[target] = listener
		p.workers.Go(func() { p.accept(listener, target) })
	}
	return p.listeners[target].Addr().String(), nil
}

// Dial connects to target through the proxy.
func (p *Proxy) Dial(ctx context.Context, network, target string) (net.Conn, error) {
	address, err := p.Forward(target)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Hang holds back the data in the given directions, or in both if none is given. The other side does not
// even learn that a connection was closed. Nothing is lost: after Resume it arrives late.
func (p *Proxy) Hang(directions ...Direction) {
	if len(directions) == 0 {
		directions = []Direction{Requests, Replies}
	}
	p.change(func() {
		for _, d := range directions {
			p.hung[d] = true
		}
	})
}

// Resume ends Hang and Delay, and cancels the faults that Before has scheduled.
func (p *Proxy) Resume() {
	p.change(func() { p.hung, p.delay, p.triggers = [2]bool{}, 0, [2]trigger{} })
}

// Delay makes every piece of data wait for d.
func (p *Proxy) Delay(d time.Duration) {
	p.change(func() { p.delay = d })
}

// Cut closes the open connections, and discards the data that was held back.
func (p *Proxy) Cut() {
	p.change(func() {
		for l := range p.links {
			l.cut = true
			l.close()
		}
	})
}

// Before calls fault once, before the nth piece of data from now passes in a direction. A piece is
// what one read returns. Counting n up from 1 puts a fault at every step of an exchange, even within TLS.
func (p *Proxy) Before(n int, d Direction, fault func()) {
	p.change(func() { p.triggers[d] = trigger{n, fault} })
}

// Drain waits until both sides have closed every connection, so the servers have read all that was sent.
func (p *Proxy) Drain() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.links) > 0 {
		p.changed.Wait()
	}
}

func (p *Proxy) change(apply func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	apply()
	p.changed.Broadcast()
}

func (p *Proxy) close() {
	p.change(func() {
		p.closed = true
		for _, listener := range p.listeners {
			_ = listener.Close() // it is open
		}
	})
	p.Cut()
	p.workers.Wait()
}

func (p *Proxy) accept(listener net.Listener, target string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		p.workers.Go(func() { p.serve(client, target) })
	}
}

func (p *Proxy) serve(client net.Conn, target string) {
	server, err := net.Dial("tcp", target)
	if err != nil {
		_ = client.Close() // closing tells the client of the failure
		return
	}
	l := &link{client: client, server: server}
	defer l.close()
	closed := false
	p.change(func() {
		closed = p.closed
		p.links[l] = struct{}{}
	})
	defer p.change(func() { delete(p.links, l) })
	if closed {
		return
	}
	var requests sync.WaitGroup
	requests.Go(func() { p.pass(l, Requests, client, server) })
	p.pass(l, Replies, server, client)
	requests.Wait()
}

func (l *link) close() {
	_ = l.client.Close() // either may be closed already
	_ = l.server.Close()
}

// pass copies one direction until its sender ends it.
func (p *Proxy) pass(l *link, d Direction, from, to net.Conn) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			p.count(d)
		}
		if !p.await(l, d) {
			return
		}
		_, _ = to.Write(buffer[:n]) // the sender must be able to finish even if the receiver has closed
		if err != nil {
			_ = to.(*net.TCPConn).CloseWrite() // likewise
			return
		}
	}
}

// count counts a piece of data, and runs the fault that Before has scheduled for it.
func (p *Proxy) count(d Direction) {
	var fault func()
	p.change(func() {
		p.triggers[d].remaining--
		if p.triggers[d].remaining == 0 {
			fault = p.triggers[d].fault
		}
	})
	if fault != nil {
		fault()
	}
}

// await waits until data may pass. It returns false if the link was cut.
func (p *Proxy) await(l *link, d Direction) bool {
	p.mu.Lock()
	for p.hung[d] && !l.cut {
		p.changed.Wait()
	}
	cut, delay := l.cut, p.delay
	p.mu.Unlock()
	time.Sleep(delay)
	return !cut
}
