package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/pki/servercert"
)

// helloTime is how long a client may take to say for whom it has come.
const helloTime = 10 * time.Second

// A sharedPort is one port on which people reach the console, and clients MQTT. For whom a
// connection is follows from what begins its TLS handshake, which nobody else has to read
// then: that handshake is between the client and whom it gets.
type sharedPort struct {
	net.Listener // below TLS
	https, mqtt  *half
	divert       func(*tls.ClientHelloInfo) bool // to the mqtt half
}

// A half is what one of the two accepts.
type half struct {
	*inlet
	closePort func() error
}

func share(ln net.Listener) *sharedPort {
	closePort := sync.OnceValue(ln.Close)
	newHalf := func() *half { return &half{newInlet(ln.Addr), closePort} }
	return &sharedPort{Listener: ln, https: newHalf(), mqtt: newHalf(), divert: forMQTT}
}

// Close implements net.Listener. Neither half gets new connections then.
func (h *half) Close() error {
	return errors.Join(h.inlet.Close(), h.closePort())
}

// run hands connections over until the port is closed.
func (p *sharedPort) run(ctx context.Context) {
	acceptEach(p.Listener, func(nc net.Conn) { p.place(ctx, nc) })
}

// place finds out for whom a connection is, and hands it over as if nothing had been read.
func (p *sharedPort) place(ctx context.Context, raw net.Conn) {
	hello, nc, ok := awaitHello(ctx, raw)
	if !ok {
		return
	}
	to := p.https // which also answers who does not speak TLS
	if hello != nil && p.divert(hello) {
		to = p.mqtt
	}
	to.give(nc)
}

// awaitHello returns a client's ClientHello, or nil if it sends something else, and the
// connection as if nothing had been read. If nothing comes, it closes the connection.
func awaitHello(ctx context.Context, nc net.Conn) (_ *tls.ClientHelloInfo, _ net.Conn, ok bool) {
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	_ = nc.SetReadDeadline(time.Now().Add(helloTime))
	hello, front := readHello(nc)
	if !stop() || len(front) == 0 {
		nc.Close()
		return nil, nil, false
	}
	_ = nc.SetReadDeadline(time.Time{})
	return hello, &replayed{nc, front}, true
}

// forMQTT reports whether a client has come for MQTT: it says so, or names the host for
// messages, or no host at all, as many devices do. Browsers always name both.
func forMQTT(h *tls.ClientHelloInfo) bool {
	switch {
	case slices.Contains(h.SupportedProtos, "mqtt"), slices.Contains(h.SupportedProtos, "x-amzn-mqtt-ca"):
		return true
	case h.ServerName == "", net.ParseIP(servercert.Host(h.ServerName)) != nil:
		return len(h.SupportedProtos) == 0
	}
	return strings.Contains(h.ServerName, ".messaging.") && !slices.Contains(h.SupportedProtos, "acme-tls/1")
}

var errSeen = errors.New("the beginning is all that was wanted")

// readHello returns how a client begins its handshake, or nil, and all that was read.
func readHello(nc net.Conn) (hello *tls.ClientHelloInfo, front []byte) {
	r := &recorded{Conn: nc}
	_ = tls.Server(r, &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		hello = h
		return nil, errSeen
	}}).Handshake() // it always fails
	return hello, r.read.Bytes()
}

// recorded remembers what is read, and sends nothing.
type recorded struct {
	net.Conn
	read bytes.Buffer
}

func (r *recorded) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.read.Write(b[:n])
	return n, err
}

func (r *recorded) Write(b []byte) (int, error) { return len(b), nil }

// replayed is read from its beginning again.
type replayed struct {
	net.Conn
	front []byte
}

// NetConn returns the connection beneath.
func (r *replayed) NetConn() net.Conn { return r.Conn }

func (r *replayed) Read(b []byte) (int, error) {
	if len(r.front) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.front)
	r.front = r.front[n:]
	return n, nil
}
