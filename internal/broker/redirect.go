package broker

import (
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// A Redirect sends clients to another server.
type Redirect struct {
	Reason string // anybody may read it
	Server string // host:port, for MQTT 5 clients; "": it is not known
}

func (r *Redirect) err() error { return errs.E(errs.Unavailable, "%s", r.Reason) }

// Redirect ends all connections and refuses new ones, until it is called with nil. It does not wait for
// them. Their wills have the grace period.
func (b *Broker) Redirect(to *Redirect) {
	before := b.redirect.Swap(to)
	if to == nil || before != nil {
		return
	}
	// A connection is registered before it looks at b.redirect, so none is missed.
	for _, c := range b.allConns() {
		c.end(ending{code: mqtt.UseAnotherServer, msg: to.Reason, server: to.Server, cut: true})
	}
}

// Redirecting reports whether clients are sent to another server.
func (b *Broker) Redirecting() bool { return b.redirect.Load() != nil }

// sendElsewhere answers a CONNECT with a redirect. No observer is told, because the client has done nothing wrong.
func (c *conn) sendElsewhere(to *Redirect) error {
	c.b.metrics.refused[errs.Unavailable].Add(1)
	c.peer.judge("", to.err())
	c.log().Debug("connection redirected", "server", to.Server)
	if c.version < mqtt.V5 {
		c.send(&mqtt.Connack{Code: mqtt.ReasonCode(mqtt.ReturnServerUnavailable)})
		return errEnded
	}
	ack := &mqtt.Connack{Code: mqtt.UseAnotherServer}
	ack.Properties.ReasonString = reason(to.Reason)
	if to.Server != "" {
		ack.Properties.ServerReference = mqtt.Some(to.Server)
	}
	c.send(ack)
	return errEnded
}
