package node

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/broker/admission"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/integration/quickstart"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// frontPart is the front as control sees it: an ownFront in its process, or the linkedFronts of others.
type frontPart interface {
	frontClients
	// open builds the front. c has control's hooks.
	open(c broker.Config) (services.Brokers, error)
	// addr returns where MQTT is served.
	addr() *net.TCPAddr
	// run lets clients in. It may return at once, or only after drain.
	run(context.Context) error
	// ready returns why no client can be served, or nil.
	ready() error
	// refreshKeys returns once the front seals messages with the stored key of org. An empty org means all organisations.
	refreshKeys(ctx context.Context, org auth.OrgID) error
	// drain calls Node.drain with the time limit that suits this front.
	drain(ctx context.Context, clientsGone func()) error
}

// frontClients are the ways in which control brings clients to a front, and watches them.
type frontClients interface {
	// serve accepts the MQTT clients of the HTTPS port.
	serve(context.Context, net.Listener) error
	// serveBrowser serves a browser that speaks MQTT at the console's address.
	serveBrowser(http.ResponseWriter, *http.Request)
	// ownClient returns the settings with which control connects as an ordinary client.
	ownClient() client.Config
	observe(*broker.Observer, packettrace.Watch) (stop func())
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
func (n *Node) openBroker(context.Context) (err error) {
	n.budget = newBudget(n.config)
	c := brokerConfig(n.config, n.engine, n.log)
	n.services.HookInto(&c)
	if n.config.MQTT.Quickstart {
		n.log.Warn("anybody can connect to the organisation quickstart (mqtt.quickstart); it reaches no other")
		c.Verifier = quickstart.Beside(n.registry.Verifier)
	}
	c.Budget, c.Restored = n.budget, n.lastRestore
	if n.spans != nil {
		c.Answered = n.recordConnectSpan
	}
	n.broker, err = n.front.open(c)
	return err
}
