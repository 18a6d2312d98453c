package broker

import (
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A persistent session gets messages with QoS 1 and 2 from its queue, and those with QoS 0 directly, which is faster. MQTT
// allows one to overtake the other, but a subscriber would then end with a stale value. So a message with QoS 0 that names
// an entry in Delivery.After waits until that entry is sent, and goes out before the next one.
//
//	the publisher sends   on (QoS 1), off (QoS 0), on (QoS 1)
//	the engine            queues entries 7 and 8, and between them delivers "off" with After 7
//	the connection sends  entry 7, off, entry 8
//
// Only a client that keeps up gets this order. When a message has waited for maxOrderWait, or too many wait, all of
// them go out, and none waits again until the client has caught up with its queue. So nothing is dropped for the order.

const (
	maxOrderWait  = time.Second
	maxOrderBytes = 256 << 10 // of orderWeight
)

// orderWeight is about how much a waiting message can add to the connection's buffer. A large payload is attached, and not copied.
func orderWeight(size int) int { return min(size, minAttached) }

// queueOrder is a connection's state for the order of messages with QoS 0. out.mu guards it.
type queueOrder struct {
	sent    []engine.Offset // by partition: the last entry that was sent or withheld
	waiters *orderWaiters   // nil: no message waits
	behind  bool            // the order was given up, and the queue has not been read to its end since
}

// orderWaiters are the messages with QoS 0 that wait for entries of the queue. They count in outbound.waiting.
type orderWaiters struct {
	lists map[int][]orderWaiter // by partition, in the order of arrival; none is empty
	flows map[flow]waitingFlow
	count int
	bytes int         // the sum of their orderWeight
	timer *time.Timer // gives the order up when the oldest has waited too long
}

// An orderWaiter is a message that waits for an entry.
type orderWaiter struct {
	waiting
	after engine.Offset // 0: it only waits for the messages before it in its list
	since time.Time
}

// A flow is the messages of one sender on one topic.
type flow struct {
	from  auth.Principal
	topic topic.Name
}

func flowOf(m *engine.Message) flow { return flow{from: m.From, topic: m.Topic} }

// A waitingFlow says in which list the messages of a flow wait, and how many they are.
type waitingFlow struct{ partition, count int }

// len returns how many messages wait.
func (q *queueOrder) len() int {
	if q.waiters == nil {
		return 0
	}
	return q.waiters.count
}

// lastSent returns the offset of a partition's last entry that was sent or withheld.
func (q *queueOrder) lastSent(partition int) engine.Offset {
	if partition >= len(q.sent) {
		return 0
	}
	return q.sent[partition]
}

// noteSent records that no entry up to a position is still to be sent.
func (q *queueOrder) noteSent(partition int, offset engine.Offset) {
	for len(q.sent) <= partition {
		q.sent = append(q.sent, 0)
	}
	q.sent[partition] = max(q.sent[partition], offset)
}

// placeOf returns the list in which a message with QoS 0 must wait and the entry that it waits for, if it must wait.
func (q *queueOrder) placeOf(of flow, after engine.Position) (partition int, offset engine.Offset, waits bool) {
	partition, offset = after.Split()
	if q.waiters == nil {
		return partition, offset, !q.behind && offset > q.lastSent(partition)
	}
	// MQTT requires the order within a flow and a QoS, also if the publisher has connected again or the topic has moved.
	earlier, flowWaits := q.waiters.flows[of]
	if flowWaits && earlier.partition != partition {
		return earlier.partition, 0, true
	}
	followsList := offset > 0 && len(q.waiters.lists[partition]) > 0
	return partition, offset, flowWaits || followsList || offset > q.lastSent(partition)
}

// keepInOrderLocked keeps a message with QoS 0 until the entries before it are sent. It reports false if the message need not wait.
func (c *conn) keepInOrderLocked(m *engine.Message, d engine.Delivery) bool {
	o, q := &c.out, &c.out.order
	if d.After == 0 && q.waiters == nil {
		return false
	}
	partition, after, waits := q.placeOf(flowOf(m), d.After)
	if !waits {
		return false
	}
	size, ordered := waitingSize(m), 0
	if q.waiters != nil {
		ordered = q.waiters.bytes
	}
	// The other half of client.outbound is for the messages that would be dropped without room.
	if ordered+orderWeight(size) > maxOrderBytes || o.backlog()+o.waiting+size > c.maxOutbound()/2 {
		c.giveUpOrderLocked()
		return false
	}
	if q.waiters == nil {
		q.waiters = &orderWaiters{lists: map[int][]orderWaiter{}, flows: map[flow]waitingFlow{}}
		q.waiters.timer = time.AfterFunc(maxOrderWait, c.checkOrderWait)
	}
	all := q.waiters
	all.lists[partition] = append(all.lists[partition], orderWaiter{waiting: c.newWaitingLocked(m, d), after: after, since: time.Now()})
	all.flows[flowOf(m)] = waitingFlow{partition: partition, count: all.flows[flowOf(m)].count + 1}
	all.count++
	all.bytes += orderWeight(size)
	return true
}

// takeFirst removes the first message of a partition's list.
func (q *queueOrder) takeFirst(partition int) waiting {
	all := q.waiters
	list := all.lists[partition]
	w := list[0].waiting
	list[0] = orderWaiter{}
	all.lists[partition] = list[1:]
	if len(list) == 1 {
		delete(all.lists, partition)
	}
	of := flowOf(&w.m.Message)
	all.flows[of] = waitingFlow{partition: partition, count: all.flows[of].count - 1}
	if all.flows[of].count == 0 {
		delete(all.flows, of)
	}
	all.count--
	all.bytes -= orderWeight(w.size())
	if all.count == 0 {
		all.timer.Stop()
		q.waiters = nil
	}
	return w
}

// sendInOrderLocked is sendEntryLocked, with the messages that belong before and after the entry.
func (c *conn) sendInOrderLocked(e *engine.Entry) (sent, ok bool) {
	partition, offset := e.Position().Split()
	c.passEntryLocked(partition, offset-1) // the entries before it may have left the queue unread
	sent, ok = c.sendEntryLocked(e)
	if ok {
		c.passEntryLocked(partition, offset)
	}
	return sent, ok
}

// passEntryLocked notes that no entry of a partition up to an offset is still to be sent, and sends what has waited for that.
func (c *conn) passEntryLocked(partition int, offset engine.Offset) {
	o, q := &c.out, &c.out.order
	q.noteSent(partition, offset)
	for q.waiters != nil {
		list := q.waiters.lists[partition]
		if len(list) == 0 || list[0].after > offset {
			return
		}
		w := q.takeFirst(partition)
		if c.holdsLiveLocked() || len(o.pendingQoS0) > 0 {
			c.requeueLocked(w)
			continue
		}
		// Like the entries around it, it does not wait for room in the buffer. maxOrderBytes bounds the excess.
		c.writeLocked(&w.m.Message, &w.d, 0, false)
		c.releaseWaitingLocked(&w)
		c.leaveBudgetLocked()
		c.watchStallLocked()
	}
}

// requeueLocked puts a message that no longer waits for an entry among the other waiting messages with QoS 0.
func (c *conn) requeueLocked(w waiting) {
	if c.holdsLiveLocked() {
		c.out.held = append(c.out.held, w)
	} else {
		c.out.pendingQoS0 = append(c.out.pendingQoS0, w)
	}
}

// requeueOrderedLocked ends the wait of all messages for their entries. The caller must drain or discard them.
func (c *conn) requeueOrderedLocked() {
	q := &c.out.order
	if q.waiters == nil {
		return
	}
	for _, partition := range slices.Sorted(maps.Keys(q.waiters.lists)) {
		for _, w := range q.waiters.lists[partition] {
			q.noteSent(partition, w.after) // it may have expired in the queue, so nothing must wait for it again
			c.requeueLocked(w.waiting)
		}
	}
	q.waiters.timer.Stop()
	q.waiters = nil
}

// giveUpOrderLocked sends the waiting messages before their entries, because the client does not keep up.
func (c *conn) giveUpOrderLocked() {
	o := &c.out
	o.order.behind = o.wake || o.pumping
	c.requeueOrderedLocked()
	c.drainLocked()
}

// checkOrderWait gives the order up if the oldest message has waited too long, and otherwise sets the timer for that.
func (c *conn) checkOrderWait() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	all := c.out.order.waiters
	if all == nil {
		return
	}
	left := maxOrderWait
	for _, list := range all.lists {
		left = min(left, maxOrderWait-time.Since(list[0].since))
	}
	if left > 0 {
		all.timer.Reset(left)
		return
	}
	c.giveUpOrderLocked()
}
