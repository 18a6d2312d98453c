package broker

import (
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A subscription that its client's grant no longer allows is suspended; see auth.Suspension. The connection withholds
// its messages. The engine finds the same suspension from the Recipient, so that it queues nothing for the subscription
// and passes it over in a group. Nothing of this is stored, because it follows from the grant.

// filters yields the filter of each subscription.
func (s *subscriptions) filters(yield func(topic.Filter) bool) {
	for _, sub := range s.of {
		if !yield(sub.Filter) {
			return
		}
	}
}

// isSuspended reports whether the session has a suspended subscription with this filter.
func (s *subscriptions) isSuspended(f topic.Filter) bool { return s.suspension.Load().Has(f) }

// withholds reports whether only suspended subscriptions match a topic. It does not need the turn.
func (s *subscriptions) withholds(n topic.Name) bool { return s.suspension.Load().Withholds(n) }

// applyGrant suspends the subscriptions that a grant does not allow, resumes the others, and tells the engine. turn is held.
func (c *conn) applyGrant(grant *auth.Grant) error {
	if grant == c.subs.grant {
		return nil
	}
	after := grant.Suspension(c.subs.filters)
	before := c.subs.suspension.Swap(after)
	c.subs.grant = grant
	var suspended, resumed []engine.Subscription
	for _, sub := range c.subs.of {
		switch was, is := before.Has(sub.Filter), after.Has(sub.Filter); {
		case is && !was:
			suspended = append(suspended, sub)
		case was && !is:
			resumed = append(resumed, sub)
		}
	}
	err := c.renewRecipient(grant) // first, so that a suspension is in effect when its owner reads of it
	for _, sub := range suspended {
		c.reportSuspended(sub.Filter)
	}
	if err != nil {
		return err
	}
	if c.ending.Load() {
		return nil // nothing is reported after the end
	}
	for _, sub := range resumed {
		c.log().Info("subscription resumed", "topic", topic.Clip(sub.Filter.String()))
		c.tellSubscribed(Use{Topic: sub.Filter.String(), Resumed: sub.QoS > 0})
	}
	return nil
}

// reportSuspended tells the client's owner of a suspended subscription, because MQTT cannot tell the client.
func (c *conn) reportSuspended(f topic.Filter) {
	const reason = "the client's permissions have changed: the subscription is suspended, and gets messages again when the right is back"
	c.log().Info("subscription suspended", "topic", topic.Clip(f.String()))
	c.show(Decided{On: OnSubscribe, Refused: true, Topic: f.String(), Inside: f.String(), Reason: reason})
	if c.b.cfg.Refusals != nil {
		c.record(auth.Subscribe, f.String(), reason)
	}
}

// reportDiscardedBacklog reports a queued message that is removed because its subscription is suspended.
// It leaves out the topic, which the client may no longer know.
func (c *conn) reportDiscardedBacklog() {
	c.reportDrop(refusal.Drop{Outbound: true, Reason: "it was queued for a subscription to which the client has since lost the right",
		Remedy: "If the client is to keep that right, correct its rules. keepmq explain refusals names the subscription."})
}

// withholdSuspendedLocked reports whether a message is only for suspended subscriptions, and counts it if so.
func (c *conn) withholdSuspendedLocked(m *engine.Message) bool {
	if !c.subs.withholds(m.Topic) {
		return false
	}
	c.b.metrics.dropDenied.Add(1)
	c.out.withheld++
	c.showWithheld(c.grant.Load(), m.Topic, "the client has lost the right to its subscription")
	return true
}
