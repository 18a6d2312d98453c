package broker

import (
	"iter"
	"maps"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The engine needs to know about a client only if the client shares a subscription, or if its queue could get messages
// that it may not receive. Most clients subscribe only to topics that they may receive, and need no call.

// renewRecipient tells the engine about the client under a new grant, or for a session that it has resumed. turn is held.
func (c *conn) renewRecipient(grant *auth.Grant) error {
	fresh := engine.Recipient{Stalled: c.subs.recipient != nil && c.subs.recipient.Stalled}
	if c.persistent && c.subs.formerSubs {
		fresh.Rights = grant.Reception()
	}
	return c.tellRecipient(c.describe(fresh, grant, maps.Values(c.subs.of)), grant)
}

// widenRecipient updates the engine's description of the client before subscriptions are added. turn is held.
func (c *conn) widenRecipient(grant *auth.Grant, more iter.Seq[engine.Subscription]) error {
	var known engine.Recipient
	if c.subs.recipient != nil {
		known = *c.subs.recipient
	}
	return c.tellRecipient(c.describe(known, grant, more), grant)
}

// describe returns r with the window and the rights that the subscriptions require.
func (c *conn) describe(r engine.Recipient, grant *auth.Grant, subs iter.Seq[engine.Subscription]) engine.Recipient {
	for sub := range subs {
		shared, queued := sub.Group != "", c.persistent && sub.QoS > 0
		if shared {
			r.Window = c.window
		}
		if r.Rights == nil && (shared || queued) && (!grant.MaySubscribe(sub.Filter) || !grant.TakesAll(sub.Filter)) {
			r.Rights = grant.Reception()
		}
	}
	return r
}

// tellRecipient calls the engine, unless that knows r already or does not need it. turn is held.
func (c *conn) tellRecipient(r engine.Recipient, grant *auth.Grant) error {
	told := c.subs.recipient
	if told == nil && r.Window == 0 && r.Rights == nil {
		return nil
	}
	r.OrgGroups = grant.OrgGroups()
	if told != nil && told.OrgGroups == r.OrgGroups && told.Window == r.Window && told.Stalled == r.Stalled && told.Rights.Same(r.Rights) {
		return nil
	}
	if err := c.sess.SetRecipient(c.ctx, r); err != nil {
		return err
	}
	c.subs.recipient = &r
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.shares = c.out.shares || r.Window > 0
	return nil
}

// QoS 0 is never acknowledged, so the engine cannot see that a member of a shared subscription has stopped reading.
// The broker tells it when stallBytes of such messages are waiting, and again when none are.
const (
	stallBytes = 16 << 10
	stallPause = 20 * time.Millisecond // at least, between two such calls
)

// isStalledLocked returns the stall state that the engine should have now.
func (c *conn) isStalledLocked() bool {
	o := &c.out
	return o.waitingQoS0 >= stallBytes || o.stalled && o.waitingQoS0 > 0
}

// watchStallLocked makes sure that the engine learns of a change of the stall state.
func (c *conn) watchStallLocked() {
	o := &c.out
	if o.shares && !o.tellingStall && o.end == nil && c.isStalledLocked() != o.stalled {
		o.tellingStall = true
		c.wg.Go(c.tellStall)
	}
}

func (c *conn) tellStall() {
	o := &c.out
	o.mu.Lock()
	o.stalled = c.isStalledLocked()
	stalled := o.stalled
	o.mu.Unlock()

	c.turn.Lock()
	r := *c.subs.recipient
	r.Stalled = stalled
	err := c.tellRecipient(r, c.grant.Load())
	c.turn.Unlock()
	if err != nil {
		c.end(endingOf(err))
	}
	sleep.For(c.ctx, stallPause)

	o.mu.Lock()
	defer o.mu.Unlock()
	o.tellingStall = false
	c.watchStallLocked()
}

// followRights makes an engine in this process keep the rights of its disconnected clients up to date. If the
// engine was already doing so, it may have missed changes.
func (b *Broker) followRights(e engine.Router) {
	follower, ok := e.(engine.RightsFollower)
	if !ok || b.cfg.AbsentRights == nil {
		return
	}
	b.rightsChanged(auth.Principal{Org: noOrg}) // forgets the engines that have left
	b.engines.Store(follower, nil)
	follower.FollowRights(b.cfg.AbsentRights)
	_ = follower.RightsChanged(auth.Principal{}) // a closed engine is forgotten at the next change
}

// noOrg is the name of no organisation.
const noOrg auth.OrgID = "-"

// rightsChanged tells the engines in this process whose rights may have changed, and forgets those that are closed.
func (b *Broker) rightsChanged(who auth.Principal) {
	for e := range b.engines.Range {
		if err := e.(engine.RightsFollower).RightsChanged(who); err != nil {
			b.engines.Delete(e)
		}
	}
}
