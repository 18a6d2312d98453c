package node

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// An ownFront is the frontPart of a single server. Its broker calls control and the engine directly.
type ownFront struct {
	n        *Node
	engine   *partition.Local
	broker   *broker.Broker
	listener net.Listener
}

func (f *ownFront) open(c broker.Config) (_ services.Brokers, err error) {
	c.Engine = f.engine // which also follows the rights of absent clients
	c.TLS = func() *tls.Config { return f.n.tls.forPort(&f.n.tls.mqttTickets, nil) }
	f.broker, err = broker.New(c)
	return f.broker, err
}

func (f *ownFront) listen(ctx context.Context) (err error) {
	f.listener, err = listenMQTT(ctx, f.n.config, f.broker.TLS(), f.n.log)
	if err != nil {
		return err
	}
	f.n.onClose(f.listener.Close)
	return nil
}

func (f *ownFront) addr() *net.TCPAddr { return f.listener.Addr().(*net.TCPAddr) }

func (f *ownFront) run(context.Context) error { return f.broker.Serve(f.listener) }

func (*ownFront) ready() error { return nil }

func (*ownFront) refreshKeys(context.Context, auth.OrgID) error { return nil }

func (f *ownFront) drain(ctx context.Context, clientsGone func()) error {
	return f.n.drain(ctx, drainTime, clientsGone)
}

func (f *ownFront) serve(_ context.Context, ln net.Listener) error { return f.broker.Serve(ln) }

func (f *ownFront) ownClient() client.Config {
	address := *f.addr()
	if address.IP.IsUnspecified() {
		address.IP = net.IPv4(127, 0, 0, 1)
	}
	return client.Config{Address: address.String(), TLS: f.n.tls.ownTLS("mqtt")}
}

func (f *ownFront) observe(o *broker.Observer, _ packettrace.Watch) (stop func()) {
	return f.broker.Observe(o)
}
