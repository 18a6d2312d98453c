package proxyproto

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// headerTime is how long a trusted peer may take for its header. Some load balancers
	// send it only with the client's first bytes, so any client can make them wait.
	headerTime = 10 * time.Second
	// crowdedHeaderTime applies instead while over half of Config.MaxPending are waiting.
	crowdedHeaderTime = time.Second

	warnEvery    = 10 * time.Second
	missingEvery = time.Hour // probes come without a header all day
)

// A Config says whose headers a listener trusts.
type Config struct {
	Trusted    []netip.Prefix
	MaxPending int // trusted connections that are not accepted yet; further ones wait in the system's backlog
	Log        *slog.Logger
}

type listener struct {
	net.Listener
	config   Config
	accepted chan accepted
	pending  chan struct{} // a semaphore of config.MaxPending
	open     context.Context
	stop     context.CancelFunc
	tasks    sync.WaitGroup

	invalidLog, missingLog rate.Sometimes
}

type accepted struct {
	conn net.Conn
	err  error
}

// Listen returns a listener whose connections from trusted addresses have the remote address
// that their header names. A trusted peer may leave the header out, and then counts as the
// client itself. Other peers' connections are not read. ln must accept TCP connections.
//
// Headers are read concurrently, so a slow one does not delay other connections.
func Listen(ln net.Listener, config Config) net.Listener {
	if len(config.Trusted) == 0 {
		return ln
	}
	l := &listener{
		Listener:   ln,
		config:     config,
		accepted:   make(chan accepted),
		pending:    make(chan struct{}, config.MaxPending),
		invalidLog: rate.Sometimes{Interval: warnEvery},
		missingLog: rate.Sometimes{Interval: missingEvery},
	}
	l.open, l.stop = context.WithCancel(context.Background())
	l.tasks.Go(l.run)
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

// Close also closes the connections that Accept has not returned.
func (l *listener) Close() error {
	l.stop()
	err := l.Listener.Close()
	l.tasks.Wait()
	return err
}

func (l *listener) run() {
	for l.open.Err() == nil {
		nc, err := l.Listener.Accept()
		socket, isTCP := nc.(*net.TCPConn)
		if err != nil || !isTCP || !l.trusts(socket.RemoteAddr()) {
			l.deliver(nc, err) // after an error, the caller of Accept sets the pace
			continue
		}
		select {
		case l.pending <- struct{}{}:
		case <-l.open.Done():
			_ = socket.Close()
			return
		}
		limit := headerTime
		if len(l.pending) > cap(l.pending)/2 {
			limit = crowdedHeaderTime
		}
		l.tasks.Go(func() {
			defer func() { <-l.pending }()
			l.serve(socket, limit)
		})
	}
}

func (l *listener) trusts(peer net.Addr) bool {
	address := addressOf(peer)
	return slices.ContainsFunc(l.config.Trusted, func(p netip.Prefix) bool { return p.Contains(address) })
}

// addressOf returns a peer's address as prefixes match it. On a port for both families,
// IPv4 peers appear as ::ffff:a.b.c.d.
func addressOf(peer net.Addr) netip.Addr {
	tcp, _ := peer.(*net.TCPAddr) // nil gives the zero address, which no prefix contains
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

// serve reads the header of a trusted peer, and delivers or closes its connection.
func (l *listener) serve(socket *net.TCPConn, limit time.Duration) {
	keepOpen := context.AfterFunc(l.open, func() { _ = socket.Close() })
	nc, err := l.identify(socket, limit)
	keepOpen()
	if err != nil {
		_ = socket.Close()
		return
	}
	l.deliver(nc, nil)
}

// identify returns the connection with its client's address.
func (l *listener) identify(socket *net.TCPConn, limit time.Duration) (net.Conn, error) {
	if err := socket.SetReadDeadline(time.Now().Add(limit)); err != nil {
		return nil, err
	}
	found, err := hasHeader(socketStream{socket})
	if err != nil {
		return nil, err // not logged: TCP health checks connect and send nothing
	}
	if !found {
		l.logMissing(socket.RemoteAddr())
		return socket, socket.SetReadDeadline(time.Time{})
	}
	client, err := readHeader(socketStream{socket})
	if err != nil {
		l.logInvalid(socket.RemoteAddr(), err)
		return nil, err
	}
	if !client.IsValid() {
		return socket, socket.SetReadDeadline(time.Time{})
	}
	return &Conn{TCPConn: socket, client: client}, socket.SetReadDeadline(time.Time{})
}

func (l *listener) deliver(nc net.Conn, err error) {
	select {
	case l.accepted <- accepted{nc, err}:
	case <-l.open.Done():
		if err == nil {
			_ = nc.Close()
		}
	}
}

func (l *listener) logMissing(peer net.Addr) {
	l.missingLog.Do(func() {
		l.config.Log.Info("an address in proxy.trusted sent no PROXY header and counts as the client; "+
			"if it is a load balancer, turn the PROXY protocol on there", "address", addressOf(peer))
	})
}

func (l *listener) logInvalid(peer net.Addr, err error) {
	if errors.Is(err, net.ErrClosed) {
		return
	}
	l.invalidLog.Do(func() {
		l.config.Log.Warn("refused a connection with an invalid PROXY header", "address", addressOf(peer), "err", err)
	})
}
