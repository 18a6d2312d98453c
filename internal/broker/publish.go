package broker

import (
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A named is what a topic name of the client stands for under one grant.
type named struct {
	name    topic.Name
	err     error      // it may not publish there
	guarded bool       // each message is looked at too
	answer  topic.Name // where it is answered; zero: it is no question

	schema *eventschema.Schema // that each message must fit; nil: none

	topic  string      // as the client names it, for reports; "" for a question
	passed func(error) // is called when the engine is done with a QoS 0 message

	registers bool  // err would be nil if what stands in the topic were known
	notBefore int64 // then: when to ask for that again, in Unix nanoseconds
}

// A known is what a connection knows of the names that it publishes to, for one
// grant and under some limits.
type known struct {
	names  map[string]named
	grant  *auth.Grant
	limits *quota.Limits
	told   publishedTopics
}

// The bounds of the names that a connection remembers.
const (
	maxNames = 64
	maxName  = 1 << 10 // bytes of one: longer ones are looked at every time
)

// publish serves PUBLISH: resolve, authorise, charge the quota, store,
// acknowledge, and never in another order.
func (c *conn) publish(h mqtt.Header, body []byte) error {
	p := &c.work.pub
	if err := p.Decode(h.Flags, body, c.version); err != nil {
		return err
	}
	if len(p.SubscriptionIDs) > 0 {
		return protocolError(mqtt.ProtocolError, "publish: a client must not send a subscription identifier [MQTT-3.3.4-6]")
	}
	if p.TopicAlias != 0 {
		if err := c.resolveAlias(p); err != nil {
			return err
		}
	}
	grant := c.grant.Load()
	if p.Retain && !grant.Retain() {
		if c.version >= mqtt.V5 {
			return protocolError(mqtt.RetainNotSupported, "publish: retain is not available to this client [MQTT-3.2.2-14]")
		}
		p.Retain = false
	}
	c.b.metrics.in[p.QoS].Add(1)
	c.sent.Add(uint64(loadOf(h.Size())))
	c.published.Add(1)
	if p.QoS == 0 {
		return c.publishAtMostOnce(grant, p, h.Size())
	}
	r, again, err := c.accept(p)
	if err != nil {
		return err
	}
	if again {
		if err := c.slow(1, h.Size()); err != nil {
			return err
		}
		return c.answerResent(p, r) // [MQTT-4.3.3-10]
	}
	handed, err := c.message(grant, p, h.Size())
	c.showPublish(p.Topic, err)
	r.topic = c.work.topic
	if err != nil {
		if isNoticed(err) || c.dropsBridgeState(p, err) {
			c.messageLost(r.topic, err)
			err = nil
		}
		r.done(err)
		return nil
	}
	c.work.message.Paced = r.paced && handed == nil // otherwise a service waits for the engine
	id := p.PacketID
	if p.QoS < 2 || !c.persistent {
		id = 0
	}
	nagle := r.nagle // r is reused once it is done
	c.takeTurn()
	// Commit point: r.done(nil) means that the message survives a crash.
	c.hand(id, r.done, handed)
	c.turn.Unlock()
	if nagle {
		c.releaseNagle()
	}
	return nil
}

// answerResent answers a QoS 2 message that was received before. A shared engine is given it again, because
// its previous leader may have failed before it could pass the message to the sessions without a queue.
func (c *conn) answerResent(p *mqtt.Publish, r *reply) error {
	if !c.b.cfg.Shared || !c.persistent {
		r.done(nil)
		return nil
	}
	if err := c.awaitTrust(); err != nil {
		r.done(err)
		return err
	}
	n := c.resolve(c.grant.Load(), c.limits.Load(), p.Topic)
	if n.err != nil || n.guarded || n.answer != (topic.Name{}) {
		r.done(nil)
		return nil
	}
	c.compose(&n, p)
	c.takeTurn()
	defer c.turn.Unlock()
	c.sess.Publish(c.ctx, &c.work.message, p.PacketID, r.done)
	return nil
}

// dropsBridgeState reports whether a refused message is a bridge's "0" or "1" about its
// own connection. Before MQTT 5 that is acknowledged and dropped: it carries no data,
// and closing the connection would keep the bridge out for good.
func (c *conn) dropsBridgeState(p *mqtt.Publish, err error) bool {
	if c.version >= mqtt.V5 || !isForbidden(err) || len(p.Payload) != 1 || !auth.IsBridgeState(string(p.Topic)) {
		return false
	}
	c.dropped(string(p.Topic), "", err)
	return true
}

// publishAtMostOnce passes on a QoS 0 message. A forbidden one is dropped and recorded.
// Before MQTT 5 other refusals end the connection, as does that of a request whose
// answer the client waits for. A connection that exists only for its request, as one
// with an enrolment token does, ends in MQTT 5 too, because only DISCONNECT can carry the reason.
func (c *conn) publishAtMostOnce(grant *auth.Grant, p *mqtt.Publish, size int) error {
	handed, err := c.message(grant, p, size)
	c.showPublish(p.Topic, err)
	if err != nil {
		c.messageLost(c.work.topic, err)
		isRequest := c.resolve(grant, c.limits.Load(), p.Topic).answer != (topic.Name{})
		if isForbidden(err) && !isRequest {
			c.dropped(string(p.Topic), "", err)
			return nil
		}
		if isRequest && grant.Separate() {
			return err
		}
		if c.version < mqtt.V5 && !isNoticed(err) {
			return err
		}
		return nil
	}
	if int(c.replies.flying.Add(1)) > c.quota {
		if err := c.flyers(c.quota, c.ctx.Done()); err != nil {
			if handed != nil {
				handed()
			}
			return err
		}
	}
	c.takeTurn()
	c.hand(0, c.work.passed, handed)
	c.turn.Unlock()
	return nil
}

// hand gives the message in work to the engine, and calls handed, unless that is nil, when the
// engine has it. turn is held.
func (c *conn) hand(packetID uint16, done func(error), handed func()) {
	switch {
	case handed == nil:
		c.sess.Publish(c.ctx, &c.work.message, packetID, done)
	case c.b.cfg.Shared: // only the answer shows that it has arrived
		c.sess.Publish(c.ctx, &c.work.message, packetID, func(err error) {
			handed()
			done(err)
		})
	default:
		c.sess.Publish(c.ctx, &c.work.message, packetID, done)
		handed()
	}
}

// takeTurn has the session take the reader's call next.
func (c *conn) takeTurn() {
	if !c.turn.TryLock() {
		c.block()
		c.turn.Lock()
	}
}

var replyTo = [...]mqtt.Type{0, mqtt.PUBACK, mqtt.PUBREC}

// resolveAlias replaces a topic alias by the name, or notes what it stands for
// from now on.
func (c *conn) resolveAlias(p *mqtt.Publish) error {
	if int(p.TopicAlias) > c.b.cfg.TopicAliases {
		return protocolError(mqtt.TopicAliasInvalid, "topic alias: above the Topic Alias Maximum [MQTT-3.3.2-9]")
	}
	if len(p.Topic) > 0 {
		if c.aliases == nil {
			c.aliases = map[uint16]string{}
		}
		if c.aliases[p.TopicAlias] != string(p.Topic) {
			c.aliases[p.TopicAlias] = string(p.Topic)
		}
		return nil
	}
	name, ok := c.aliases[p.TopicAlias]
	if !ok {
		return protocolError(mqtt.ProtocolError, "topic alias: not defined on this connection (3.3.2.3.4)")
	}
	p.Topic = append(p.Topic, name...)
	return nil
}

// accept waits until the engine has caught up with this client, so that what is
// under way is bounded, and charges our Receive Maximum. It returns the answer that
// the client will get, and whether it is a QoS 2 message that was received before.
func (c *conn) accept(p *mqtt.Publish) (r *reply, again bool, err error) {
	q := &c.replies
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.calls >= c.quota || q.bytes > 2*int(c.maxPacket) {
		settled := q.progress()
		q.mu.Unlock()
		c.block()
		select {
		case <-settled:
		case <-c.ctx.Done():
			err = errEnded
		}
		q.mu.Lock()
		if err != nil {
			return nil, false, err
		}
	}
	if p.QoS == 2 {
		switch q.received[p.PacketID] {
		case receiptSent, receiptOld:
			return c.expectLocked(mqtt.PUBREC, p.PacketID, len(p.Payload)), true, nil
		case receiptPending:
			return nil, false, protocolError(mqtt.ProtocolError, "publish: sent twice on one connection [MQTT-4.4.0-1]")
		}
		q.note(p.PacketID, receiptPending)
	}
	// After an outage Mosquitto sends its whole backlog at once, also through KeepMQ's own bridge. The wait above slows it down.
	if q.quota++; c.version >= mqtt.V5 && q.quota > c.quota && c.replays.Load() == nil {
		return nil, false, protocolError(mqtt.ReceiveMaximumExceeded, "publish: more unacknowledged messages than the Receive Maximum allows [MQTT-3.3.4-7]")
	}
	r = c.expectLocked(replyTo[p.QoS], p.PacketID, len(p.Payload))
	if q.pace == nil {
		q.pace = new(paceDetector)
	}
	full := q.quota >= c.quota || q.bytes > 2*int(c.maxPacket) // then our own limits hold the client up
	newlyRead := c.now() != q.pace.last
	r.paced = q.pace.next(c.now()) && !full
	r.nagle = r.paced && newlyRead && q.pace.mayFollow()
	return r, false, nil
}

// releaseNagle has TCP acknowledge what was read, unless the answers are on their way and take that along.
// Otherwise Nagle's algorithm in the client would hold its next message back.
func (c *conn) releaseNagle() {
	q := &c.replies
	q.mu.Lock()
	unanswered := len(q.queue) > 0
	q.mu.Unlock()
	if unanswered && c.peer.wire != nil {
		c.peer.wire.QuickAck()
	}
}

var errStandardRetained = errs.E(errs.Denied, "on the standard topics, only the server sets retained messages; leave the retain flag out")

// message turns a PUBLISH that is allowed into a message of the organisation, in
// work. handed, unless it is nil, is to be called when the engine has been given it.
func (c *conn) message(grant *auth.Grant, p *mqtt.Publish, size int) (handed func(), err error) {
	limits := c.limits.Load()
	n := c.resolve(grant, limits, p.Topic)
	c.compose(&n, p)
	if n.err == nil && n.guarded {
		c.block()
		n.err = c.b.check(c.ctx, &c.work.message)
	}
	if n.err != nil {
		if err := c.slow(1, size); err != nil {
			return nil, err
		}
		if n.registers {
			n = c.register(n, p.Topic)
			grant, limits = c.grant.Load(), c.limits.Load()
			c.compose(&n, p)
		}
		if n.err != nil {
			return nil, c.refusedMessage(string(p.Topic), n.err)
		}
	}
	if most := limits.Get(quota.ClientPayload); int64(len(p.Payload)) > most {
		return nil, quota.Exceeded(quota.ClientPayload, most)
	}
	if err := c.charge(limits, size); err != nil {
		return nil, err
	}
	if err := c.awaitTrust(); err != nil {
		return nil, err
	}
	if now := c.grant.Load(); now != grant { // it may have been slowed down or paused for seconds
		if n = c.resolve(now, c.limits.Load(), p.Topic); n.err != nil {
			return nil, c.refusedMessage(string(p.Topic), n.err)
		}
		if p.Retain && !now.Retain() {
			return nil, errs.E(errs.Denied, "retain is not available to this client")
		}
		grant = now
		c.compose(&n, p)
	}
	if p.Retain && !grant.RetainsOn(n.name) {
		if c.version >= mqtt.V5 {
			return nil, c.refusedMessage(string(p.Topic), errStandardRetained)
		}
		p.Retain, c.work.message.Retain = false, false
	}
	c.markReplay(p)
	if n.schema != nil {
		c.block()
		if err := c.b.validate(n.schema, &c.work.message, c.name, string(p.Topic)); err != nil {
			return nil, err
		}
	}
	if s, ok := p.Expiry.Get(); ok {
		c.work.message.Expires = c.b.cfg.Now().Add(messageLifetime(s))
	}
	if n.answer != (topic.Name{}) {
		return nil, c.ask(grant, n.answer)
	}
	if !n.guarded {
		c.b.tellReported(&c.work.message)
		return nil, nil
	}
	c.block()
	return c.b.admit(c.ctx, grant, &c.work.message)
}

// messageLifetime returns how long a message with a Message Expiry Interval lives. It is at least a second, because
// every delivery takes some time: an interval of 0 would be over before even a connected subscriber has the message.
func messageLifetime(interval uint32) time.Duration {
	return time.Duration(max(interval, 1)) * time.Second
}

// compose makes the message in work.
func (c *conn) compose(n *named, p *mqtt.Publish) {
	c.work.topic, c.work.passed = n.topic, n.passed
	c.work.message = engine.Message{
		Org: c.id.Owner.Org, Topic: n.name, Payload: p.Payload, Properties: p.Carried.WithoutReceived(),
		QoS: p.QoS, Retain: p.Retain, From: c.id.Owner,
	}
}

// resolve returns the organisation's name for a topic name of the client, and
// whether it may publish there. Neither a grant nor limits ever change, so the
// answer holds as long as they do.
func (c *conn) resolve(grant *auth.Grant, limits *quota.Limits, name []byte) named {
	k := c.known
	if round := c.b.round.Load(); k == nil || k.told.round != round {
		k = &known{told: publishedTopics{round: round}}
		c.known = k
	}
	if k.grant != grant || k.limits != limits {
		k.names, k.grant, k.limits = map[string]named{}, grant, limits
	}
	if len(k.names) >= maxNames {
		clear(k.names)
	}
	if n, ok := k.names[string(name)]; ok {
		return n
	}
	var n named
	s := string(name)
	if n.name, n.err = publishName(grant, limits, s); n.err == nil {
		n.guarded = grant.Guarded(n.name)
		n.answer = grant.Asks(n.name)
		if c.replays.Load() == nil { // otherwise markReplay does
			c.tellPublished(n.name)
		}
	} else {
		n.registers = c.b.mayRegister(grant, n.name, n.err)
	}
	if n.answer == (topic.Name{}) {
		n.topic = s
	}
	n.passed = func(err error) { c.passedOn(s, err) }
	if n.err == nil && grant.Schemas() != "" {
		c.block()
		n.schema, n.err = c.b.schemaFor(c.ctx, grant, n.name)
		if n.err != nil {
			return n // the next message asks again
		}
	}
	if len(s) <= maxName {
		k.names[s] = n
	}
	return n
}

// publishName returns the organisation's name for the client's s, if the grant
// allows to publish there.
func publishName(grant *auth.Grant, limits *quota.Limits, s string) (topic.Name, error) {
	if err := checkLevels(limits, s); err != nil {
		return topic.Name{}, err
	}
	n, err := topic.ParseName(s)
	if err != nil {
		return n, err
	}
	if n, err = grant.Resolve(n); err != nil {
		return n, err
	}
	return n, grant.Allow(auth.Publish, n)
}

// logRefusal logs why a message or a subscription of this client was refused,
// once a second at most: a client must not be able to fill the disk with the
// log. The metrics count all of them.
func (c *conn) logRefusal(what string, code mqtt.ReasonCode, err error, more ...any) {
	now, last := time.Now().Unix(), c.refusalLogged.Load()
	if now == last || !c.refusalLogged.CompareAndSwap(last, now) {
		c.refusalsUnlogged.Add(1)
		return
	}
	c.log().Info(what, append(more, "code", fmt.Sprintf("0x%02X", byte(code)), "err", err, "more_before", c.refusalsUnlogged.Swap(0))...)
}
