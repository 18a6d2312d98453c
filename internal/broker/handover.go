package broker

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Releases with cluster.versionRelay serve all connections of an organisation on the leader of its group. Their nodes
// authenticate a client, send the leader a handover, and from then on only relay bytes. This file implements the
// leader's side, which is needed for a rolling upgrade from those releases.

// A handover introduces an authenticated client. It holds no secret of the client.
type handover struct {
	Connect  []byte   // the packet, without password and authentication data
	Client   string   // the identifier, which the entry broker may have assigned
	Ref      auth.Ref // as verified
	AuthData []byte   // the server's last message of an exchange, for CONNACK
	Received uint64   // bytes from the client so far

	Remote             netip.AddrPort
	ServerName         string
	Certificate        []byte
	UnknownCertificate bool
	WebSocket          bool
}

// maxHandover has room for a CONNECT, copies of its identifier, and a certificate.
const maxHandover = 4 * preConnect

// readHandover reads exactly one handover.
func readHandover(r io.Reader) (*handover, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxHandover {
		return nil, fmt.Errorf("the handover has %d bytes; the limit is %d", size, maxHandover)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	h, err := rpc.Unmarshal[handover](body)
	return &h, err
}

// ServeHandover serves a client that another broker has authenticated and relays on nc. It believes
// what that broker says, so nc must come from an authenticated node.
// It takes over nc, and may return while the client is still connected.
func (b *Broker) ServeHandover(nc net.Conn) {
	if !b.watching.Load() || !b.join() { // before Serve, revocations would go unnoticed
		nc.Close()
		return
	}
	defer b.wg.Done()
	p, err := b.receive(nc)
	if err != nil {
		b.log.Info("cannot take over a client from another node", "err", err)
		nc.Close()
		return
	}
	b.serve(p, p)
}

// receive returns the peer that the handover on nc describes.
func (b *Broker) receive(nc net.Conn) (*peer, error) {
	defer context.AfterFunc(b.watch, func() { nc.Close() })()
	deadline := time.Now().Add(b.cfg.ConnectTimeout)
	_ = nc.SetReadDeadline(deadline) // fails only if it is closed, which the read reports
	h, err := readHandover(nc)
	if err != nil {
		return nil, err
	}
	_ = nc.SetReadDeadline(time.Time{})
	p := &peer{Conn: nc, b: b, raw: nc, handed: h, relayed: true, front: h.Connect, deadline: deadline,
		name: h.ServerName, remote: h.Remote, unknown: h.UnknownCertificate, webSocket: h.WebSocket}
	if h.Certificate != nil {
		if p.cert, err = x509.ParseCertificate(h.Certificate); err != nil {
			return nil, err
		}
		p.subject = p.cert.Subject.CommonName
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.peers[p] = struct{}{}
	return p, nil
}

// resume returns the current grant of a client that was handed over.
func (c *conn) resume(p *mqtt.Connect, h *handover) (*auth.Grant, error) {
	c.name = h.Client
	c.received.Store(h.Received)
	if method, ok := p.Properties.AuthMethod.Get(); ok {
		c.enhanced = &enhanced{method: method, credentials: c.credentials(p), last: h.AuthData}
	}
	c.peer.handed = nil
	c.peer.shed()
	return c.b.cfg.Verifier.Renew(c.ctx, h.Ref)
}
