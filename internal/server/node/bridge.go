package node

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/integration/bridge"
	"github.com/keepmq/keepmq/internal/notify/alert"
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
		Applications: n.registry.Applications, Verifier: n.registry.Verifier, Log: n.log, Local: n.front.ownClient,
		Dial: guard.Dialer(bridgeDial).DialContext, Check: guard.Check, Retained: n.engine.Retained, Stats: n.engine.Stats, Warn: n.warnOfBridge,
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
