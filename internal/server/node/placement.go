package node

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/keepmq/keepmq/internal/broker/brokerlink"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// placedDrainTime is how long a placed node waits for requests when it stops. No client is
// served until its successor has started.
const placedDrainTime = time.Second

// A placement embeds control, the half of the server that has the store, in a cluster or
// among separate roles. The Node closes https, and nothing else of it.
type placement struct {
	folder   *folder
	engine   *partition.Engine
	https    net.Listener // before TLS; Addr is a *net.TCPAddr. nil: listen as configured
	requests net.Listener // links that carry the HTTPS requests of other nodes; may be nil
	mqttPort func() int
	names    func() []string // more names and addresses for the server certificate; may be nil
	leading  func() bool     // fronts get leases only while it is true; nil: always
	self     string          // the name of the front in this process, if there is one
	replicas *replicated     // the stores of a cluster; nil: those in folder
	drained  func()          // called by Run before it closes the node; may be nil
}

// serveFront serves a front's link until that, ctx or the node ends, and closes nc.
// The front gets the keys of messages at once, and a lease once Run has started the services.
func (n *Node) serveFront(ctx context.Context, name string, nc net.Conn) error {
	return n.fronts.Serve(ctx, name, nc)
}

func (n *Node) frontSettings() (brokerlink.Settings, error) {
	certificates, err := n.certificates.Export()
	return brokerlink.Settings{Certificates: certificates, Tickets: *n.mqttTickets.keys.Load()}, err
}

// reconfigure sends changed certificates and ticket keys to the processes that use them.
func (n *Node) reconfigure() {
	if n.fronts != nil {
		n.fronts.Reconfigure()
	}
	if n.satellites != nil {
		n.configureConsole()
	}
}

// dialFront returns a dialer that reaches a front on behalf of client.
func (n *Node) dialFront(client netip.AddrPort) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) { return n.fronts.Dial(ctx, client) }
}

// carry hands the MQTT clients of the shared port to a front, until ctx ends.
func (n *Node) carry(ctx context.Context, ln net.Listener) {
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	for {
		nc, err := ln.Accept()
		if err != nil {
			return
		}
		from, _ := nc.RemoteAddr().(*net.TCPAddr)
		if err := n.fronts.Carry(ctx, nc, from.AddrPort()); err != nil {
			n.log.Info("connection refused", "address", from, "err", err)
		}
	}
}
