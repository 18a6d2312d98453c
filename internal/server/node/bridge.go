package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"time"

	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/integration/bridge"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/pki/servercert"
)

// bridgeDial bounds how long a bridge waits for another broker to take a connection.
const bridgeDial = 15 * time.Second

// openBridges builds what passes messages on to other brokers.
func (n *Node) openBridges() error {
	guard, err := guardOf("bridges.allow", n.config.Bridges.Allow)
	if err != nil {
		return err
	}
	n.bridges = bridge.New(bridge.Config{
		Applications: n.registry.Applications, Verifier: n.registry.Verifier, Log: n.log, Local: n.ownClient,
		Dial: guard.Dialer(bridgeDial).DialContext, Check: guard.Check, Retained: n.engine.Retained, Warn: n.warnOfBridge,
		Down: func(ctx context.Context, b applications.Bridge, summary string) error {
			return n.alerts.Raise(ctx, bridgeDown(b, summary))
		},
		Synced: func(ctx context.Context, b applications.Bridge) error {
			return n.alerts.Resolve(ctx, alert.Alert{Org: b.Org, Rule: "bridge.retained", Subject: "bridge:" + b.Name})
		},
		Up: func(ctx context.Context, b applications.Bridge) error {
			return n.alerts.Resolve(ctx, bridgeDown(b, ""))
		},
	})
	return nil
}

func bridgeDown(b applications.Bridge, summary string) alert.Alert {
	return alert.Alert{Org: b.Org, Rule: "bridge.down", Subject: "bridge:" + b.Name, Summary: summary}
}

func (n *Node) warnOfBridge(ctx context.Context, b applications.Bridge, summary string) error {
	return n.alerts.Raise(ctx, alert.Alert{Org: b.Org, Rule: "bridge.retained", Subject: "bridge:" + b.Name, Summary: summary})
}

// ownClient says how this process connects to its own port, as any client does.
func (n *Node) ownClient() client.Config {
	if n.fronts != nil {
		return client.Config{Address: n.mqttAddr().String(), TLS: n.ownTLS("mqtt"), Dial: n.dialFront(netip.MustParseAddrPort("127.0.0.1:0"))}
	}
	address := n.mqttListener.Addr().(*net.TCPAddr)
	host := address.IP
	if host.IsUnspecified() {
		host = net.IPv4(127, 0, 0, 1)
	}
	return client.Config{Address: (&net.TCPAddr{IP: host, Port: address.Port, Zone: address.Zone}).String(), TLS: n.ownTLS("mqtt")}
}

// ownTLS is the client's side of a connection to our own broker.
func (n *Node) ownTLS(protocol string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(n.ca.RootPEM())
	return &tls.Config{RootCAs: roots, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12, NextProtos: []string{protocol, servercert.OwnProtocol}}
}
