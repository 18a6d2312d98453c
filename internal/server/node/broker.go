package node

import (
	"context"
	"crypto/tls"
	"iter"
	"log/slog"
	"net"
	"time"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/broker/admission"
	"github.com/keepmq/keepmq/internal/broker/brokerlink"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/server/brokeradmin"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// brokers is what control needs of its own broker, or of all fronts together.
type brokers interface {
	brokerUsage
	brokeradmin.Brokers
	downlink.Brokers
	Connected(auth.OrgID) []broker.Connect
	Restart(ctx context.Context, org auth.OrgID, reset bool) error
	Retell(open func(broker.Connect))
	Shutdown(context.Context) error
}

type brokerUsage interface {
	Usage(auth.OrgID) broker.Usage
	UsageOf(auth.Principal) broker.ClientUsage
	Totals(auth.OrgID) broker.Totals
	AllTotals() iter.Seq2[auth.OrgID, broker.Totals]
	Carried() iter.Seq2[auth.OrgID, int64]
	Traffic() iter.Seq2[auth.Principal, int64]
	Snapshot() broker.Snapshot
}

// Messages that wait for connected clients may take an eighth of the process's memory, up to 1 GiB.
const (
	outboundShare     = 8
	mostOutboundBytes = 1 << 30
)

// brokerConfig returns the part of a broker's configuration that needs no store.
func brokerConfig(c config.Config, e engine.Engine, log *slog.Logger) broker.Config {
	m := c.MQTT
	var grace time.Duration
	if m.WillGrace != nil {
		grace = *m.WillGrace
	}
	return broker.Config{
		WillGrace:        grace,
		Engine:           e,
		Log:              log,
		Limits:           c.Limits,
		Notice:           connevents.Notice,
		OutboundBytes:    min(memoryLimit()/outboundShare, mostOutboundBytes),
		MaxConnections:   maxConnections(c),
		ConnectTimeout:   m.ConnectTimeout,
		QueueTimeout:     m.QueueTimeout,
		MaxHandshakes:    m.MaxHandshakes,
		Address:          admission.Address(m.Address),
		MaxKeepAlive:     m.MaxKeepAlive,
		MaxSessionExpiry: m.MaxSessionExpiry,
	}
}

// openBroker builds the broker or, for a placed node, the hub that fronts link to.
func (n *Node) openBroker() (err error) {
	c := brokerConfig(n.config, n.engine, n.log)
	if n.ownEngine != nil {
		c.Engine = n.ownEngine // which also follows the rights of absent clients
	}
	c.Verifier, c.Registrar, c.Answerer = n.verifier(), n.registry.Verifier, n.registry.Verifier
	c.Guard = n.services.Commands.Guard(n.services.Desired.Guard(guards{n.homes, n.manage}))
	c.Budget = n.budget
	c.AbsentRights = n.registry.Verifier.AbsentRights
	c.Schemas = n.registry.Verifier
	c.LimitLog, c.Refusals, c.Restored = n.limitLog, n.registry.RefusalLog, n.lastRestore
	c.Connected, c.Disconnected, c.Used, c.Gone = n.noteConnect, n.noteDisconnect, n.noteUse, n.monitor.Forget
	c.Reported = func(r broker.Report) { n.presence.Reported(r.Org, r.Device, r.At) }
	c.Refused, c.Failed, c.Answered = n.noteRefused, n.noteFailed, n.answered()
	if p := n.placed; p != nil {
		n.fronts = brokerlink.NewHub(brokerlink.HubConfig{Broker: c, Superseded: n.noteSuperseded, VerifyClient: n.verifyClient,
			Warn: n.queues.Warnings.Add, Settings: n.frontSettings, Ring: n.ring, Leading: p.leading, Nearest: p.self,
			Replaceable: p.replicas != nil, CatchUp: n.registry.CatchUp()})
		n.broker = n.fronts
		return nil
	}
	c.TLS = func() *tls.Config { return n.tlsConfig(&n.mqttTickets, nil) }
	n.ownBroker, err = broker.New(c)
	n.broker = n.ownBroker
	return err
}

// serveMQTT starts the parts that take MQTT connections.
func (n *Node) serveMQTT(ctx context.Context, part func(name string, run func() error)) {
	serve := func(ln net.Listener) error { n.carry(ctx, ln); return nil }
	if n.placed == nil {
		serve = n.ownBroker.Serve
		part("mqtt", func() error { return serve(n.mqttListener) })
		part("memory", func() error { giveBack(ctx, n.engine.Pack); return nil })
		part("garbage collector", func() error { tuneCollector(ctx); return nil })
	}
	if n.shared != nil {
		part("shared port", func() error { n.shared.run(ctx); return nil })
		part("mqtt on the port of https", func() error { return serve(n.mqttToo) })
	}
}
