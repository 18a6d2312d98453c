package broker

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// An Answerer answers what clients ask KeepMQ itself.
type Answerer interface {
	// Answer returns the answer to what the client of ref has published on a topic
	// that is for questions. With a grant, that is the client's from now on.
	Answer(ctx context.Context, ref auth.Ref, question []byte) (answer []byte, grant *auth.Grant, err error)
}

// ask puts the answer into the place of the question in work. It goes the way of
// every message: to the sessions that subscribe to its topic, which only the client
// may, and before the question is acknowledged.
func (c *conn) ask(grant *auth.Grant, answer topic.Name) error {
	if c.b.cfg.Answerer == nil {
		return errs.E(errs.Denied, "no service answers on this topic")
	}
	c.block()
	m := &c.work.message
	seen := c.b.changes.Load()
	text, next, err := c.b.cfg.Answerer.Answer(c.ctx, grant.Ref(), m.Payload)
	if err != nil {
		return err
	}
	m.Topic, m.Payload, m.Retain = answer, text, false
	m.From = auth.Principal{Org: c.id.Owner.Org, Kind: auth.System, ID: "certificates"}
	if next == nil {
		return nil
	}
	return c.replaceGrant(next, seen)
}
