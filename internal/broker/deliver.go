package broker

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Deliver is part of engine.Sink: a message that is in no queue.
func (c *conn) Deliver(m *engine.Message, d engine.Delivery) {
	c.out.mu.Lock()
	if c.out.end == nil && !c.b.isForeignSys(m) {
		c.deliverLocked(m, d)
	}
	c.out.mu.Unlock()
	c.b.outbound.reclaim()
}

// Skipped is part of engine.Skipper: messages with QoS 0 were dropped between the nodes of a cluster.
func (c *conn) Skipped(n int) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for range n {
		if c.droppedLocked() {
			c.reportNotReceived(nil)
		}
	}
}

// Wake is part of engine.Sink: the queue has entries.
func (c *conn) Wake() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.wake = true
	c.kickLocked()
}

// Take is part of engine.Taker: a client that keeps up gets an entry without the pump.
func (c *conn) Take(e engine.Entry) bool {
	o := &c.out
	o.mu.Lock()
	if o.cursor != e.Offset-1 || o.pumping || o.hold > 0 || o.retained > 0 || !c.mayReadQueueLocked() {
		o.mu.Unlock()
		return false
	}
	sent, taken := c.sendInOrderLocked(&e)
	if taken {
		o.cursor = e.Offset
	}
	o.mu.Unlock()
	c.b.outbound.reclaim()
	if taken && !sent {
		c.sess.Ack(e.Offset)
	}
	return taken
}

// Lost is part of engine.Sink: the session is held no longer.
func (c *conn) Lost(why error) {
	e := endTakeover
	switch {
	case errors.Is(why, engine.ErrEnded):
		e = ending{code: mqtt.QuotaExceeded, msg: errs.Message(why), urgent: true}
		c.ended.Store(true)
	case engine.InDoubt(why), errors.Is(why, engine.ErrLayout): // the engine has closed or moved, or the session is moving
		e = endAway(why)
	case errors.Is(why, engine.ErrDropped): // nobody took over: clients would stay away
		e.code = mqtt.AdministrativeAction
	}
	e.lost, e.err = true, why
	c.end(e)
}

// oldQoS2Window is how many messages with QoS 2 may be in flight to a client before MQTT 5, which cannot state
// a Receive Maximum. A Mosquitto that bridges in acknowledges and drops those beyond its default of 20, and
// with try_private off it looks like any other client. It has no such limit for QoS 1.
const oldQoS2Window = 20

// windowRoomLocked returns how many more messages with a QoS may be in flight.
func (c *conn) windowRoomLocked(qos byte) int {
	room := c.window - c.out.inflight.len()
	if qos == 2 && c.version < mqtt.V5 {
		return min(room, oldQoS2Window-int(c.out.inflight.qos2))
	}
	return room
}

func (c *conn) fitsWindowLocked(qos byte) bool { return c.windowRoomLocked(qos) > 0 }

// sendVolatileLocked sends a QoS 1 or 2 message that is in no queue.
func (c *conn) sendVolatileLocked(m *engine.Message, d *engine.Delivery) {
	id := c.freeIDLocked()
	if c.writeLocked(m, d, id, false) {
		c.out.inflight.put(id, outgoing{offset: d.Ticket, qos: d.QoS})
		return
	}
	c.settleUnsentLocked(m, d)
}

// settleUnsentLocked acknowledges the ticket of a message that is not sent, if it has one.
func (c *conn) settleUnsentLocked(m *engine.Message, d *engine.Delivery) {
	if d.Ticket == 0 {
		return
	}
	// The engine gives a message to another member if the session ends or has lost the right to it.
	forbidden := !c.grant.Load().Takes(m.From, m.Topic) || c.subs.withholds(m.Topic)
	recalled := c.out.end != nil || d.QoS == 1 && forbidden
	if !recalled {
		c.sess.Ack(d.Ticket)
	}
}

// freeIDLocked returns an identifier that is not in use: there is one, for the
// window is smaller than their number. The session is not persistent: there,
// whatever has an identifier is in the queue.
func (c *conn) freeIDLocked() uint16 {
	o := &c.out
	for {
		o.nextID++
		if _, used := o.inflight.get(o.nextID); o.nextID != 0 && !used {
			return o.nextID
		}
	}
}

// writeLocked appends one PUBLISH. It reports false if the client must not or
// cannot have the message, which is then done with.
func (c *conn) writeLocked(m *engine.Message, d *engine.Delivery, id uint16, dup bool) bool {
	if c.out.end != nil {
		return false // nothing follows a DISCONNECT
	}
	grant := c.grant.Load()
	if m.Received != 0 && c.withholdStoredLocked(m) { // it may have waited in the connection
		return false
	}
	if grant.Skips(m.From, m.Topic) {
		return false
	}
	if !grant.Receives(m.Topic) {
		c.b.metrics.dropDenied.Add(1)
		c.out.withheld++
		c.showWithheld(grant, m.Topic, "the client may not receive this topic")
		return false
	}
	if c.withholdSuspendedLocked(m) {
		return false
	}
	s := mqtt.Shared{Topic: grant.Present(m.Topic), Payload: grant.Payload(m.From, m.Topic, m.Payload), Carried: m.Properties}
	p := mqtt.Delivery{QoS: d.QoS, Dup: dup, Retain: d.Retain, PacketID: id, SubscriptionIDs: d.IDs}
	if !m.Expires.IsZero() {
		left := m.Expires.Sub(c.b.cfg.Now())
		if left <= 0 && !dup { // what the client may have is brought to its end [MQTT-4.3.3-7]
			c.b.metrics.dropExpired.Add(1)
			c.out.withheld++
			c.showWithheld(grant, m.Topic, "the message has expired")
			return false
		}
		p.Expiry = mqtt.Some(uint32((max(left, 0) + time.Second - 1) / time.Second)) // [MQTT-3.3.2-6]
	}
	size := mqtt.PublishSize(c.version, &s, &p)
	if size > int(c.clientMax) {
		c.b.metrics.dropLarge.Add(1) // [MQTT-3.1.2-24] [MQTT-3.1.2-25]
		c.out.withheld++
		c.reportAboveMaximum(s.Topic, size)
		c.showWithheld(grant, m.Topic, "the message is above the client's Maximum Packet Size")
		return false
	}
	if c.aliasMax > 0 && len(s.Topic) <= maxName {
		c.aliasLocked(&s, &p)
	}
	c.appendPublishLocked(m, &s, &p, size)
	c.b.metrics.out[d.QoS].Add(1)
	if m.From.Kind == auth.System && m.From.ID == c.b.sysID {
		c.tenant.stats.sysSent.Add(1)
	}
	c.out.messages++
	c.flushLocked()
	return true
}

// aliasLocked gives each topic an alias with its first message, as long as the
// client has aliases left.
func (c *conn) aliasLocked(s *mqtt.Shared, p *mqtt.Delivery) {
	o := &c.out
	if alias := o.topics[s.Topic]; alias != 0 {
		p.TopicAlias, p.OmitTopic = alias, true
		return
	}
	if len(o.topics) >= c.aliasMax {
		return
	}
	q := *p
	q.TopicAlias = uint16(len(o.topics) + 1)
	if mqtt.PublishSize(c.version, s, &q) > int(c.clientMax) {
		return
	}
	*p = q
	if o.topics == nil {
		o.topics = map[string]uint16{}
	}
	o.topics[s.Topic] = p.TopicAlias
}

// kickLocked starts the pump if there is something to read and nothing in the way.
func (c *conn) kickLocked() {
	o := &c.out
	// wake and hold come first: a flusher may run while CONNECT is served, which sets persistent.
	if !o.wake || o.hold > 0 || !c.persistent || o.pumping || o.end != nil ||
		!c.fitsWindowLocked(o.queueQoS) || !c.mayReadQueueLocked() {
		return
	}
	o.pumping = true
	c.wg.Go(c.pump)
}

// mayReadQueueLocked reports whether the buffer has room for the queue. Queued retained messages
// do not take turns with pending ones, which may be older values of the same topics.
func (c *conn) mayReadQueueLocked() bool {
	if c.out.retained > 0 && len(c.out.pendingQoS0) > 0 {
		return false
	}
	return c.mayPullLocked()
}

// postponeRead reports whether a SUBSCRIBE has begun while the pump waited for its turn, and then leaves the read for later.
// The retained messages that it has queued would otherwise overtake its SUBACK.
func (c *conn) postponeRead() bool {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.hold == 0 {
		return false
	}
	o.wake = true
	return true
}

// pump sends what the queue holds, as far as the window and the buffer go.
func (c *conn) pump() {
	var space []engine.Entry
	o := &c.out
	for {
		o.mu.Lock()
		room := min(c.windowRoomLocked(o.queueQoS), max(o.readSize, minRead))
		if !o.wake || o.hold > 0 || o.end != nil || room <= 0 || !c.mayReadQueueLocked() {
			o.pumping = false
			o.order.behind = o.order.behind && o.wake
			o.mu.Unlock()
			return
		}
		o.wake = false
		after, retained := o.cursor, o.retained
		o.mu.Unlock()

		var entries []engine.Entry
		c.turn.Lock()
		if c.postponeRead() {
			c.turn.Unlock()
			continue
		}
		room, err := c.takeReadSlots(room)
		if err == nil {
			space = slices.Grow(space, room)
			entries, err = c.sess.Read(c.ctx, after, space[:0:room])
		}
		c.turn.Unlock()
		var done []engine.Offset
		stuck := false

		o.mu.Lock()
		for i := range entries {
			sent, ok := c.sendInOrderLocked(&entries[i])
			if !ok {
				stuck = true
				break
			}
			if !sent {
				done = append(done, entries[i].Offset)
			}
			o.cursor = entries[i].Offset
		}
		o.wake = o.wake || stuck || len(entries) == room
		o.pumping = !stuck && err == nil
		// The last retained message may have expired in the queue: its end is enough.
		end := !stuck && err == nil && len(entries) < room
		if end {
			o.order.behind = false
		}
		if o.retained > 0 && (o.cursor >= o.retained || end && o.retained == retained) {
			o.retained = 0
			c.releaseHeldLocked()
		}
		o.readSize = c.nextReadSize(entries)
		o.mu.Unlock()
		clear(entries)
		c.b.outbound.reclaim()
		c.tenant.readSlots.Release(int64(room))
		for _, off := range done {
			c.sess.Ack(off)
		}
		if err != nil {
			c.end(endingOf(err))
			return
		}
		if stuck {
			return // an acknowledgement will start another
		}
	}
}

// sendEntryLocked sends one entry of the queue. sent is false if the client
// must not have it; ok is false if its identifier is still in use, the window
// is full, or nothing is sent now.
func (c *conn) sendEntryLocked(e *engine.Entry) (sent, ok bool) {
	o := &c.out
	id := cmp.Or(e.PacketID, packetID(e.Offset))
	if _, used := o.inflight.get(id); used || o.end != nil || c.pausedLocked() {
		return false, false
	}
	if e.Released {
		o.inflight.put(id, outgoing{offset: e.Offset, qos: 2, released: true})
		c.sendLocked(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
		return true, true
	}
	o.queueQoS = e.Delivery.QoS
	if !c.fitsWindowLocked(e.Delivery.QoS) {
		return false, false
	}
	// If the entry was sent before, the client may hold the identifier for this very message.
	freeing := e.StaleID && e.Delivery.QoS == 2 && !e.Sent
	if freeing {
		c.sendLocked(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
	}
	if c.withholdStoredLocked(e.Message) || !c.writeLocked(e.Message, &e.Delivery, id, e.Sent) {
		if o.end == nil && c.subs.withholds(e.Message.Topic) {
			c.reportDiscardedBacklog()
		}
		return false, o.end == nil // after the end it stays in the queue
	}
	o.inflight.put(id, outgoing{offset: e.Offset, qos: e.Delivery.QoS, freeing: freeing})
	return true, true
}

// withholdStoredLocked reports whether a queued or retained message is about a deleted device whose
// id one of the client's devices has now, and counts it if so. It is not for live messages without a time.
func (c *conn) withholdStoredLocked(m *engine.Message) bool {
	grant := c.grant.Load()
	if !grant.Predates(m.Topic, m.Received) {
		return false
	}
	c.b.metrics.dropDenied.Add(1)
	c.out.withheld++
	c.showWithheld(grant, m.Topic, "the message is about a deleted device that had this id")
	return true
}

// packetID derives the identifier from the place in the queue, so that it is
// the same when the message is sent again, even after a crash [MQTT-4.4.0-1].
func packetID(o engine.Offset) uint16 { return uint16((o-1)%65535 + 1) }
