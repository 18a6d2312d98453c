package broker

import (
	"fmt"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A message that is in no queue goes straight into the connection's buffer if there is room. Otherwise it
// waits in one of three lists, which the outbound budget pays for:
//
//   - held, while CONNACK or retained messages must go first, or the connection is paused;
//   - pending, with QoS 1 or 2, until the buffer and the window have room;
//   - pendingQoS0, until the buffer has room.
//
// The last two are sent in the order of arrival, except that QoS 0 does not wait for the window.
// Before all that, a message with QoS 0 may wait for entries of the session's queue; see order.go.

// waiting is a delivery that is kept for later.
type waiting struct {
	m      *sharedMessage
	d      engine.Delivery
	number uint64 // the order of arrival
}

// size is what a delivery counts for client.outbound.
func (w *waiting) size() int { return waitingSize(&w.m.Message) }

func waitingSize(m *engine.Message) int { return contentSize(m) + 128 }

// kept returns the bytes of the messages that the budget keeps for the connection.
func (o *outbound) kept() int { return o.waiting + o.attachedBytes }

// deliverLocked sends a volatile message now, or keeps it until there is room.
func (c *conn) deliverLocked(m *engine.Message, d engine.Delivery) {
	o := &c.out
	switch {
	case c.withholdSuspendedLocked(m): // it must not wait until the right is back
		c.settleUnsentLocked(m, &d)
	case d.QoS == 0 && c.keepInOrderLocked(m, d):
	case c.holdsLiveLocked():
		c.keepLocked(&o.held, m, d)
	case d.QoS == 0 && len(o.pendingQoS0) == 0 && c.hasRoomLocked():
		c.writeLocked(m, &d, 0, false)
	case d.QoS == 0:
		c.keepLocked(&o.pendingQoS0, m, d)
	case len(o.pending) == 0 && len(o.pendingQoS0) == 0 && c.fitsWindowLocked(d.QoS) && c.hasRoomLocked():
		c.sendVolatileLocked(m, &d)
	default:
		c.keepLocked(&o.pending, m, d)
	}
}

// holdsLiveLocked reports whether live messages must wait in held.
func (c *conn) holdsLiveLocked() bool {
	return c.out.hold > 0 || c.out.retained > 0 || c.pausedLocked()
}

// keepLocked keeps a message for later. Beyond client.outbound, a QoS 0 message is dropped and
// any other ends the connection, because a gap must not go unnoticed.
func (c *conn) keepLocked(list *[]waiting, m *engine.Message, d engine.Delivery) {
	o := &c.out
	limit := c.maxOutbound()
	if d.QoS == 0 && o.backlog()+o.waiting >= limit {
		if c.droppedLocked() {
			c.reportNotReceived(m)
		}
		return
	}
	// QoS 0 is left out here: it must not cost a client its connection.
	if d.QoS > 0 && o.waiting-o.waitingQoS0+waitingSize(m) > limit {
		c.endBehindLocked(limit, fmt.Sprintf("messages come faster than this client takes them: more than %d bytes wait (limit %v)", limit, quota.ClientOutbound))
		return
	}
	*list = append(*list, c.newWaitingLocked(m, d))
	c.watchStallLocked()
}

// newWaitingLocked copies a delivery that has to wait, and counts its memory.
func (c *conn) newWaitingLocked(m *engine.Message, d engine.Delivery) waiting {
	o := &c.out
	o.arrivals++
	w := waiting{m: c.shareLocked(m, 0), d: d, number: o.arrivals}
	o.waiting += w.size()
	if d.QoS == 0 {
		o.waitingQoS0 += w.size()
	}
	return w
}

// shareLocked has the budget keep a message for the connection.
func (c *conn) shareLocked(m *engine.Message, extra int) *sharedMessage {
	o := &c.out
	if !o.holder {
		o.holder = true
		o.noteProgress() // it is not stalled before anything waits
		c.b.outbound.setHolder(c, true)
	}
	return c.b.outbound.share(c.tenant, m, extra)
}

// releaseWaitingLocked returns the memory of a delivery that leaves its list.
func (c *conn) releaseWaitingLocked(w *waiting) {
	c.out.waiting -= w.size()
	if w.d.QoS == 0 {
		c.out.waitingQoS0 -= w.size()
	}
	c.b.outbound.release(c.tenant, w.m, 0)
}

// noteProgress records that the client is not stalled now.
func (o *outbound) noteProgress() { o.progress.Store(int64(quota.Now())) }

// nextPendingLocked returns the list whose first delivery is due, or nil if none can be sent.
func (c *conn) nextPendingLocked() *[]waiting {
	o := &c.out
	mayAcknowledged := len(o.pending) > 0 && c.fitsWindowLocked(o.pending[0].d.QoS)
	switch {
	case mayAcknowledged && (len(o.pendingQoS0) == 0 || o.pending[0].number < o.pendingQoS0[0].number):
		return &o.pending
	case len(o.pendingQoS0) > 0:
		return &o.pendingQoS0
	}
	return nil
}

// drainLocked sends what the window and the buffer have room for now.
func (c *conn) drainLocked() {
	o := &c.out
	sent := false
	for o.end == nil {
		list := c.nextPendingLocked()
		if list == nil || !c.hasRoomLocked() || c.pausedLocked() {
			break
		}
		w := (*list)[0]
		(*list)[0] = waiting{}
		*list = (*list)[1:]
		if len(*list) == 0 {
			*list = nil
		}
		if w.d.QoS == 0 {
			c.writeLocked(&w.m.Message, &w.d, 0, false)
		} else {
			c.sendVolatileLocked(&w.m.Message, &w.d)
		}
		c.releaseWaitingLocked(&w) // after the write, which may share the copy
		sent = true
	}
	if sent {
		o.noteProgress()
		o.othersTurn = true
	}
	c.leaveBudgetLocked()
	c.watchStallLocked()
	c.kickLocked()
}

// leaveBudgetLocked removes a connection that has no messages in the budget from the budget's holders.
func (c *conn) leaveBudgetLocked() {
	if c.out.holder && c.out.kept() == 0 {
		c.out.holder = false
		c.b.outbound.setHolder(c, false)
	}
}

// releaseHeldLocked sends what was held, if nothing is in its way any more.
func (c *conn) releaseHeldLocked() {
	o := &c.out
	if o.hold > 0 || o.retained > 0 || len(o.held) == 0 || c.pausedLocked() {
		return
	}
	for _, w := range o.held {
		if w.d.QoS == 0 {
			o.pendingQoS0 = append(o.pendingQoS0, w)
		} else {
			o.pending = append(o.pending, w)
		}
	}
	o.held = nil
	c.drainLocked()
}

// discardWaitingLocked releases all memory of a connection that ends. Its waiting QoS 0 messages count
// as dropped, unless the client disconnected on purpose or the server is stopping.
func (c *conn) discardWaitingLocked(e *ending) {
	o := &c.out
	c.requeueOrderedLocked()
	stopping := e.cut && e.code == mqtt.ServerShuttingDown
	for _, list := range [][]waiting{o.pending, o.pendingQoS0, o.held} {
		for i := range list {
			if list[i].d.QoS == 0 && !e.clean && !stopping {
				c.droppedLocked()
			}
			c.releaseWaitingLocked(&list[i])
		}
	}
	o.pending, o.pendingQoS0, o.held = nil, nil, nil
	c.releaseAttachedLocked(o.sending)
	c.releaseAttachedLocked(o.attached) // the flusher may still write them, for closeTimeout at most
	c.returnLargeBufferLocked()
	o.most = 0 // DISCONNECT must not ask for another
	c.leaveBudgetLocked()
}
