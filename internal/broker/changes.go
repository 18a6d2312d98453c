package broker

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// changesPause is the longest pause before listening to changes again. What
// changes meanwhile is heard after it, and decided within a second of it.
const changesPause = 400 * time.Millisecond

// maxSweeps is how many changes that concern many connections are handled at a time.
// Each can cost another one attempt at the same connection, so they must not use up all.
const maxSweeps = renewAttempts - 2

// watchChanges follows the changes of grants, of which the first are in seq.
func (b *Broker) watchChanges(seq iter.Seq2[auth.Change, error]) {
	retry := sleep.Backoff{Min: 10 * time.Millisecond, Max: changesPause}
	var pause time.Duration // the first retry is immediate
	for {
		for ch, err := range seq {
			b.countChange()
			if b.watch.Err() != nil {
				return
			}
			if err != nil {
				b.log.Warn("permission changes may have been missed; rechecking all clients", "err", err)
				break
			}
			pause = 0
			retry.Reset()
			b.changed(ch)
		}
		if b.watch.Err() != nil {
			return
		}
		// Listen first, then ask: what happens in between is heard.
		seq = b.cfg.Verifier.Changes(b.watch)
		b.countChange()
		b.rightsChanged(auth.Principal{})
		b.renew(b.allConns())
		if !sleep.For(b.watch, pause) {
			return
		}
		pause = retry.Next()
	}
}

// changed renews everything that a change concerns.
func (b *Broker) changed(ch auth.Change) {
	if ch.Limits {
		b.limitsChanged(ch)
		return
	}
	b.rightsChanged(ch.Principal)
	if isIssuer(ch.Principal) {
		b.retryInBackground(ch.Principal, "drop the sessions of "+ch.String(), func(ctx context.Context) error { return b.dropExternals(ctx, ch.Principal) })
		return
	}
	p, conns := ch.Principal, b.covered(ch.Principal)
	apply := func() {
		if p.Kind != auth.AnyKind || len(conns) <= renewBatch || !b.endIfOrgRefused(p.Org, conns) {
			b.renew(conns)
		}
		// The principal may be gone together with the sessions that nobody holds now.
		// A commit can take seconds. The next change, which may revoke or give a right, must not wait for it.
		b.retryInBackground(p, "drop the sessions of "+p.String(), func(ctx context.Context) error { return b.dropIfGone(ctx, p) })
	}
	if len(conns) <= renewBatch {
		apply()
		return
	}
	// Nor must it wait for a whole fleet.
	b.sweeps <- struct{}{}
	b.wg.Go(func() {
		apply()
		<-b.sweeps
	})
}

// countChange notes a change between two questions of a sweep. An answer that a change
// overtakes is asked for again, so a stream of changes could otherwise defeat the sweep.
func (b *Broker) countChange() {
	b.asking.Lock()
	defer b.asking.Unlock()
	b.changes.Add(1)
}

func (b *Broker) allConns() []*conn {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.sessions))
}

// renewed has the connection adopt a grant that was renewed.
func (c *conn) renewed() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if c.out.end != nil || !c.accepted {
		return // begin will look at the present grant
	}
	c.adoptLater()
}

// adoptLater adopts the grant without keeping the caller waiting. out.mu is held.
func (c *conn) adoptLater() {
	c.wg.Go(func() {
		if err := c.adopt(); err != nil && !errors.Is(err, context.Canceled) {
			c.end(endingOf(err))
		}
	})
}

// revoked says why a connection ends whose grant is not renewed.
func revoked(err error) ending {
	e := ending{code: mqtt.AdministrativeAction, err: err, msg: errs.Message(err), urgent: true, revoked: true}
	if errs.CodeOf(err) == errs.Unauthenticated {
		e.code = mqtt.NotAuthorized
	}
	return e
}

// adopt brings the connection in line with its grant: it ends when the credential
// does, and only the subscriptions that the grant allows get messages.
func (c *conn) adopt() error {
	c.turn.Lock()
	defer c.turn.Unlock()
	grant := c.grant.Load() // the newest, in whatever order adopters come
	c.limitLife(grant.Ref().Expires)
	return c.applyGrant(grant)
}
