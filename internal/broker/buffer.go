package broker

import (
	"time"

	"github.com/keepmq/keepmq/internal/base/tcpack"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Encoded packets cannot be taken back or shared, so a connection's buffer is kept small. A payload that
// does not fit is attached instead: the flusher writes it from the outbound budget's copy.

const (
	// bufferLimit is the backlog from which a connection's buffer takes no more messages.
	bufferLimit = 32 << 10
	// largeBufferLimit replaces bufferLimit for some busy connections, so that their messages need not go through the budget.
	largeBufferLimit = 512 << 10
	// overshoot is how far the last message may exceed either limit and still be copied.
	overshoot = 16 << 10
	// minAttached is the size of a packet below which attaching its payload is not worth it.
	minAttached = 1 << 10
	// maxUnsent limits the unsent bytes that the kernel holds for a client, which could otherwise be megabytes. Bytes in flight do not count.
	maxUnsent = 128 << 10
)

// An attachment is the payload of a PUBLISH whose other bytes are in the buffer.
type attachment struct {
	at   int // where in the buffer it belongs
	head int // the bytes before it, which are charged too because properties may be large
	m    *sharedMessage
}

// fitsLocked reports whether the buffer may hold n bytes. It asks for a large buffer if that helps.
func (c *conn) fitsLocked(n int) bool {
	if n >= min(c.maxOutbound(), largeBufferLimit) {
		return false
	}
	return n < bufferLimit || c.out.mayBeLarge()
}

// mayBeLarge reports whether the connection may use a large buffer, and asks the budget for one if it has none.
func (o *outbound) mayBeLarge() bool {
	if !o.large && o.end == nil {
		o.large = o.budget.takeLargeBuffer()
	}
	return o.large
}

func (c *conn) returnLargeBufferLocked() {
	if c.out.large {
		c.out.large = false
		c.b.outbound.largeBuffers.Add(-1)
	}
}

// hasRoomLocked reports whether the buffer takes another message.
func (c *conn) hasRoomLocked() bool { return c.fitsLocked(c.out.backlog()) }

// mayPullLocked is hasRoomLocked for the queue and for direct messages, which wait outside the connection.
// They take turns with pending messages, which would otherwise fill the buffer first every time.
func (c *conn) mayPullLocked() bool { return c.out.othersTurn || c.hasRoomLocked() }

// overfullLocked reports whether responses have filled the buffer beyond the limit for messages.
func (c *conn) overfullLocked() bool { return !c.fitsLocked(c.out.encoded() - slack) }

// appendPublishLocked puts a PUBLISH of size bytes into the buffer. s is m as the client gets it.
func (c *conn) appendPublishLocked(m *engine.Message, s *mqtt.Shared, p *mqtt.Delivery, size int) {
	o := &c.out
	o.othersTurn = false
	from := len(o.buf)
	if size < minAttached || c.fitsLocked(o.encoded()+size-overshoot) {
		o.most = max(o.most, size) // so that take finds a pooled buffer that is large enough
		o.buf = mqtt.AppendPublish(o.take(), c.version, s, p)
		c.showSentLocked(from)
		return
	}
	how := *p // copied, because AppendPublishHead makes it escape to the heap, which must not happen for every message
	o.buf = mqtt.AppendPublishHead(o.take(), c.version, s, &how)
	sent := *m
	sent.Payload = s.Payload
	head := len(o.buf) - from
	o.attached = append(o.attached, attachment{at: len(o.buf), head: head, m: c.shareLocked(&sent, head)})
	o.attachedBytes += len(s.Payload) + head
	if w := c.watch.Load(); w != nil {
		c.showPacketLocked(w, mqtt.AppendPublish(nil, c.version, s, p))
	}
}

func (c *conn) releaseAttachedLocked(attached []attachment) {
	for _, a := range attached {
		c.out.attachedBytes -= len(a.m.Payload) + a.head
		c.b.outbound.release(c.tenant, a.m, a.head)
	}
}

// writeAttached writes b with the payloads that belong into it. out.mu is not held.
func (c *conn) writeAttached(b []byte, attached []attachment, deadline time.Time) error {
	if len(attached) > 0 {
		c.b.outbound.reclaim() // the code that attached them held out.mu, so it could not reclaim
	}
	from := 0
	for _, a := range attached {
		if err := c.write(b[from:a.at], deadline); err != nil {
			return err
		}
		c.sizeRecordsFor(a.head + len(a.m.Payload))
		if err := c.write(a.m.Payload, deadline); err != nil {
			return err
		}
		from = a.at
		c.sizeRecords(b[from:])
	}
	return c.write(b[from:], deadline)
}

// flushedLocked refills the buffer after the client has taken what was being written.
func (c *conn) flushedLocked() {
	o := &c.out
	if o.holder {
		o.noteProgress()
	}
	if o.encoded() < bufferLimit && cap(o.buf) <= smallBuffer {
		c.returnLargeBufferLocked()
	}
	c.drainLocked()
	o.room.Broadcast()
}

// countWritten counts bytes that the network has taken. The kernel's buffer is limited only once
// it could matter, which saves most connections a system call.
func (c *conn) countWritten(n int) {
	c.b.metrics.bytesOut.Add(uint64(n))
	total := c.written.Add(uint64(n))
	if total >= maxUnsent && total-uint64(n) < maxUnsent {
		tcpack.LimitUnsent(c.peer.raw, maxUnsent)
	}
}
