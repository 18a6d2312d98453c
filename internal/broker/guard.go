package broker

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A Guard decides about messages on guarded topics, which a grant allows as far as
// the topic goes. It may wait for the engine.
type Guard interface {
	// Check reports whether m may be published as things are.
	Check(ctx context.Context, m *engine.Message) error
	// Admit is Check when m is published at once. handed is to be called when the
	// engine has been given m; until then nobody else is admitted whom it concerns.
	Admit(ctx context.Context, m *engine.Message) (handed func(), err error)
}

var errUnguarded = errs.E(errs.Denied, "messages on this topic cannot be checked")

// check asks the Guard about m, where permission is asked.
func (b *Broker) check(ctx context.Context, m *engine.Message) error {
	if b.cfg.Guard == nil {
		return errUnguarded
	}
	return b.cfg.Guard.Check(ctx, m)
}

func nothing() {}

// admit asks the Guard about m, which is published next, if grant says so.
func (b *Broker) admit(ctx context.Context, grant *auth.Grant, m *engine.Message) (handed func(), err error) {
	switch {
	case !grant.Guarded(m.Topic):
		return nothing, nil
	case b.cfg.Guard == nil:
		return nil, errUnguarded
	}
	// The guard carries out a request for a shadow or a job. If it were refused afterwards, its sender would repeat it.
	m.NeverRefused = m.NeverRefused || strings.HasPrefix(m.Topic.String(), "$aws/things/")
	return b.cfg.Guard.Admit(ctx, m)
}

// publishAdmitted publishes a message of a sender without a session, and calls handed when the engine has it.
func (b *Broker) publishAdmitted(ctx context.Context, m *engine.Message, handed func()) <-chan error {
	done := make(chan error, 1)
	b.cfg.Engine.Publish(ctx, m, func(err error) {
		if b.cfg.Shared { // only the answer shows that it has arrived
			handed()
		}
		done <- err
	})
	if !b.cfg.Shared {
		handed()
	}
	return done
}
