package node

import (
	"context"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/broker/admission"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// frontPart is the front as control sees it: an ownFront in its process, or the linkedFronts of others.
type frontPart interface {
	frontClients
	// open builds the front. c has control's hooks.
	open(c broker.Config) (brokers, error)
	// addr returns where MQTT is served.
	addr() *net.TCPAddr
	// run lets clients in. It may return at once, or only after drain.
	run(context.Context) error
	// ready returns why no client can be served, or nil.
	ready() error
	// refreshKeys returns when messages are sealed with the stored key of org or, for "", with all stored keys.
	refreshKeys(ctx context.Context, org auth.OrgID) error
	// drain calls Node.drain with the time that this front can afford.
	drain(ctx context.Context, clientsGone func()) error
}

// frontClients are the ways in which control brings clients to a front, and watches them.
type frontClients interface {
	// serve takes the MQTT clients of the HTTPS port.
	serve(context.Context, net.Listener) error
	// serveBrowser takes a browser that speaks MQTT at the console's address.
	serveBrowser(http.ResponseWriter, *http.Request)
	// ownClient says how control connects, as any client does.
	ownClient() client.Config
	observe(*broker.Observer, packettrace.Watch) (stop func())
}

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

// openBroker connects the front to control's services.
func (n *Node) openBroker() (err error) {
	c := brokerConfig(n.config, n.engine, n.log)
	c.Verifier, c.Registrar, c.Answerer = n.verifier(), n.registry.Verifier, n.registry.Verifier
	c.Guard = n.services.Commands.Guard(n.services.Desired.Guard(guards{n.homes, n.manage}))
	c.Budget = n.budget
	c.AbsentRights = n.registry.Verifier.AbsentRights
	c.Schemas = n.registry.Verifier
	c.LimitLog, c.Refusals, c.Restored = n.limitLog, n.registry.RefusalLog, n.lastRestore
	c.Connected, c.Disconnected, c.Used, c.Gone = n.noteConnect, n.noteDisconnect, n.noteUse, n.monitor.Forget
	c.Reported = func(r broker.Report) { n.presence.Reported(r.Org, r.Device, r.At) }
	c.Refused, c.Failed, c.Answered = n.noteRefused, n.noteFailed, n.answered()
	c.Dropped = n.alerts.NoteDrop
	n.broker, err = n.front.open(c)
	return err
}
