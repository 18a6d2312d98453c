package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/netpoll"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// All connections of an organisation are served by one broker, its owner. Any other
// broker authenticates the client, sends the owner a handover, and from then on only
// relays bytes (relay.go).

// A handover introduces an authenticated client to its owner. It holds no secret of the
// client. Other releases read it: add fields, never rename them.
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

const ownerAway = "the server node of this organisation cannot be reached; try again"

// handOver returns nil if the client is to be served here. Otherwise it returns a
// refusal, or errEnded once the relayed connection is over.
func (c *conn) handOver(p *mqtt.Connect, ref auth.Ref) error {
	if c.b.cfg.Owner == nil {
		return nil
	}
	patience := c.b.cfg.ConnectTimeout
	c.alive.Reset(2 * patience) // so that a client whose owner is away is told
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	owner, err := c.b.cfg.Owner(ctx, ref.Principal.Org)
	if err != nil {
		return errs.Wrap(errs.Unavailable, err, cmp.Or(errs.Message(err), ownerAway))
	}
	if owner == nil {
		return nil
	}
	defer owner.Close()
	defer context.AfterFunc(c.ctx, func() { below(owner).Close() })()
	defer c.b.relaying(c, ref.Principal.Org)()
	deadline, _ := ctx.Deadline()
	_ = owner.SetDeadline(deadline) // fails only if it is closed, which the exchange reports
	answer, err := c.describe(p, ref).exchange(owner)
	if err != nil {
		return errs.Wrap(errs.Unavailable, err, ownerAway)
	}
	_ = owner.SetDeadline(time.Time{})
	c.alive.Stop()
	c.relay(owner, answer)
	return errEnded
}

// below returns the connection under TLS, which closes without waiting.
func below(nc net.Conn) net.Conn {
	if t, ok := nc.(*tls.Conn); ok {
		return t.NetConn()
	}
	return nc
}

// describe removes the client's secrets from p and returns its handover.
func (c *conn) describe(p *mqtt.Connect, ref auth.Ref) *handover {
	p.Password, p.Properties.AuthData = nil, nil
	h := &handover{
		Connect: p.Append(nil, p.Version), Client: c.name, Ref: ref, Received: c.received.Load() - uint64(len(c.in.bytes())),
		Remote: c.peer.remote, ServerName: c.peer.name, UnknownCertificate: c.peer.unknown, WebSocket: c.transport() == "websocket",
	}
	if c.peer.cert != nil {
		h.Certificate = c.peer.cert.Raw
	}
	if c.enhanced != nil {
		h.AuthData = c.enhanced.last
	}
	return h
}

// exchange sends h after its length, and returns the start of the owner's CONNACK.
func (h *handover) exchange(owner io.ReadWriter) ([]byte, error) {
	body, err := rpc.Marshal(h)
	if err != nil {
		return nil, err
	}
	if _, err := owner.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)); err != nil {
		return nil, err
	}
	answer := make([]byte, few)
	n, err := io.ReadAtLeast(owner, answer, 1)
	return answer[:n], err
}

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

// ServeHandover serves a client that another broker has authenticated, on the other end
// of the connection from Config.Owner. It believes what that broker says, so nc must come
// from an authenticated node. It takes over nc, and may return while the client is still connected.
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
	defer context.AfterFunc(b.watch, func() { below(nc).Close() })()
	deadline := time.Now().Add(b.cfg.ConnectTimeout)
	_ = nc.SetReadDeadline(deadline) // fails only if it is closed, which the read reports
	h, err := readHandover(nc)
	if err != nil {
		return nil, err
	}
	_ = nc.SetReadDeadline(time.Time{})
	p := &peer{Conn: nc, b: b, raw: below(nc), handed: h, front: h.Connect, deadline: deadline,
		name: h.ServerName, remote: h.Remote, unknown: h.UnknownCertificate, webSocket: h.WebSocket}
	p.wire, _ = nc.(netpoll.Pollable)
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
