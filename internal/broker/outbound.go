package broker

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// outbound is what waits for a client.
type outbound struct {
	mu       sync.Mutex  // guards the fields below
	room     sync.Cond   // tells of progress: something was written, acknowledged or ended
	buf      []byte      // encoded, and not taken by the flusher yet
	box      *[]byte     // what buf came in
	writing  int         // bytes the flusher is writing
	most     int         // bytes written at one time lately
	running  bool        // there is a flusher, or will be
	pongs    bool        // a WebSocket has Pongs to write; buf is not nil then
	left     []byte      // taken by a flusher that must not wait, and left to one that may
	failed   error       // why it stopped, if not for having to wait
	stuck    atomic.Bool // a flusher waits for the client
	end      *ending     // set once: nothing more is to be sent
	deadline time.Time   // of the last write, after end

	// See buffer.go.
	budget        *outboundBudget
	attached      []attachment // payloads that belong into buf
	sending       []attachment // those that the flusher is writing
	attachedBytes int          // of both
	large         bool         // it may fill a large buffer
	othersTurn    bool         // pending messages were the last to get into the buffer

	inflight flights // QoS 1 and 2 messages that were sent, by packet identifier
	nextID   uint16  // where to look for the next free identifier

	// See waiting.go.
	pending     []waiting    // volatile QoS 1 and 2 messages that found no room in the window or the buffer
	pendingQoS0 []waiting    // QoS 0 messages that found no room in the buffer
	waiting     int          // bytes in pending, pendingQoS0, held and order
	waitingQoS0 int          // those of them with QoS 0
	arrivals    uint64       // deliveries that had to wait
	holder      bool         // it is one of the outbound budget's holders
	progress    atomic.Int64 // when the client last took something, as a quota.Moment

	order queueOrder // see order.go

	direct *directFlights // nil: it was never sent a direct message with QoS 1

	hold   int       // holders: live messages wait until all are gone
	held   []waiting // live messages that wait
	paused bool      // it is one of the holders, because the grant cannot be trusted; see pause.go

	retained engine.Offset // of the last retained message in the queue: live ones wait until it is out; 0: none

	wake     bool // the engine's queue has more than cursor
	pumping  bool // there is a pump
	queueQoS byte // of the entry that was looked at last; the next ones probably have the same
	cursor   engine.Offset
	readSize int // entries to ask for next

	jobs      []retainedJob // subscriptions whose retained messages are to be sent
	opened    int           // how many of them look at the store
	retaining bool          // there is a goroutine sending them

	// See recipient.go.
	shares       bool // it has a shared subscription
	stalled      bool // as the engine was told last
	tellingStall bool // a goroutine is telling it

	topics map[string]uint16 // topic aliases given to the client

	messages  uint64 // sent to the client
	passed    bool   // the organisation has them in its past
	dropped   int64  // QoS 0 messages, since they were noted last
	dropNoted int64  // when that was, in Unix seconds

	// For InspectClients.
	droppedTotal int64            // QoS 0 messages
	withheld     int64            // messages that the client must not or cannot have
	samples      [2]trafficSample // of the last two calls of Traffic, the older first
}

// outgoing is a message that the client has not acknowledged.
type outgoing struct {
	offset   engine.Offset // in the engine's queue, or its Delivery.Ticket; 0: the engine awaits no Ack
	qos      byte
	released bool // PUBREC was received
	freeing  bool // a PUBREL went before the PUBLISH; see engine.Entry.StaleID
}

// encoded is the number of bytes in the connection's own buffers.
func (o *outbound) encoded() int { return len(o.buf) + o.writing }

// backlog is the number of bytes that the client was sent and has not read.
func (o *outbound) backlog() int { return o.encoded() + o.attachedBytes }

// due reports whether there is work for a flusher.
func (o *outbound) due() bool { return len(o.buf) > 0 || o.pongs }

// take returns the buffer to append to.
func (o *outbound) take() []byte {
	if o.buf == nil {
		if o.most > smallBuffer && o.mayBeLarge() {
			o.box = largeBuffers.Get().(*[]byte)
		} else {
			o.box = outBuffers.Get().(*[]byte)
		}
		o.buf = (*o.box)[:0]
	}
	return o.buf
}

// What is written at one time is in a buffer of one of two pools: most is little,
// and whoever gets much gets much again.
var (
	outBuffers   = sync.Pool{New: func() any { b := make([]byte, 0, 1024); return &b }}
	largeBuffers = sync.Pool{New: func() any { b := make([]byte, 0, 2*smallBuffer); return &b }}
)

const (
	smallBuffer = 64 << 10
	largeBuffer = 2 << 20 // larger ones are not kept
)

// send appends a packet for the client.
func (c *conn) send(p mqtt.Packet) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.sendLocked(p)
}

func (c *conn) sendLocked(p mqtt.Packet) {
	if c.out.end != nil {
		return
	}
	from := len(c.out.buf)
	buf, ok := mqtt.AppendWithin(c.out.take(), p, c.version, c.clientMax)
	if c.out.buf = buf; !ok {
		// It must not be sent [MQTT-3.1.2-24], and the client would wait for it.
		c.endLocked(ending{code: mqtt.PacketTooLarge, msg: "an answer is above the client's Maximum Packet Size"})
		return
	}
	c.showSentLocked(from)
	c.flushLocked()
}

// flushLocked sees to it that the buffer gets written.
func (c *conn) flushLocked() {
	if c.out.running || !c.out.due() {
		return
	}
	c.out.running = true
	if c.wire == nil || !c.wire.Polled() {
		c.wg.Go(c.flush)
		return
	}
	c.wg.Add(1)
	c.wire.Later(c)
}

// maxWrite is what a client must read within the write timeout.
const maxWrite = 32 << 10

// flushFirst is flush for CONNACK and what goes out with it. The reader does that
// itself: a client that has just come has room for a little. What is more is left to a
// flusher.
func (c *conn) flushFirst() {
	c.out.mu.Lock()
	little := len(c.out.buf)+c.out.attachedBytes <= 4<<10
	c.out.mu.Unlock()
	if little {
		c.flushSome(1)
	} else {
		c.wg.Go(c.flush)
	}
}

// flush writes until nothing is left, and closes the connection if it is to end.
func (c *conn) flush() { c.flushSome(-1) }

// flushSome is flush, but leaves to another what there is after n writes.
func (c *conn) flushSome(n int) {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	broken := false
	for ; o.due() || o.stuck.Load(); n-- {
		if n == 0 {
			c.wg.Go(c.flush)
			return
		}
		b, box, deadline, err := o.left, o.box, o.deadline, o.failed
		left := o.stuck.Load()
		if !left {
			b, o.buf, o.box, o.pongs = o.buf, nil, nil, false
			o.sending, o.attached = o.attached, nil
			c.sizeRecords(b)
		}
		o.left, o.failed = nil, nil
		o.writing = len(b)
		if err == nil {
			attached := o.sending
			o.mu.Unlock()
			err = c.writeAttached(b, attached, deadline)
			o.mu.Lock()
			if !left {
				o.giveBack(b, box)
			}
		}
		if o.end == nil { // the end has released them
			c.releaseAttachedLocked(o.sending)
		}
		o.writing, o.sending = 0, nil
		o.stuck.Store(false)
		if err != nil {
			if len(o.pending) > 0 && errors.Is(err, os.ErrDeadlineExceeded) { // its owner must see that they are lost
				c.noteEndedBehind(o.kept())
			}
			c.endLocked(ending{quiet: true, urgent: true, err: err})
			o.buf, o.attached, o.pongs, broken = nil, nil, false, true
			break
		}
		c.flushedLocked()
	}
	if o.end == nil {
		o.running = false
		if c.wire != nil { // it counts for what is written without waiting, too
			c.nc.SetWriteDeadline(time.Time{})
		}
		return
	}
	// running stays true: nobody starts another flusher.
	switch {
	case broken || o.end.lost && !o.end.cut: // libmosquitto reconnects only after a goodbye in TLS
		c.peer.abort() // whoever read nothing reads no goodbye either
	case o.end.urgent || o.end.err != nil:
		c.nc.SetWriteDeadline(o.deadline)
		o.mu.Unlock() // nothing is appended any more
		if ws, ok := c.nc.(*webSocket); ok {
			ws.writeClose()
		}
		c.peer.leave()
		o.mu.Lock()
	}
	c.unblock()
}

// giveBack returns a buffer that was written, in the box it came in. out.mu is held.
func (o *outbound) giveBack(b []byte, box *[]byte) {
	o.most = max(len(b), o.most-o.most/8)
	*box = b[:0]
	switch {
	case cap(b) <= smallBuffer:
		outBuffers.Put(box)
	case cap(b) <= largeBuffer:
		largeBuffers.Put(box)
	}
}

// write writes b in pieces, each of which the client has to read in time.
func (c *conn) write(b []byte, deadline time.Time) error {
	for first := true; len(b) > 0 || first; first = false {
		n := min(len(b), maxWrite)
		d := time.Now().Add(c.b.cfg.WriteTimeout)
		if !deadline.IsZero() {
			d = deadline
		}
		c.nc.SetWriteDeadline(d)
		if c.ctx.Err() != nil && deadline.IsZero() {
			// end came in between and its deadline was just overwritten.
			c.out.mu.Lock()
			deadline = c.out.deadline
			c.out.mu.Unlock()
			c.nc.SetWriteDeadline(deadline)
		}
		if first {
			if err := c.writeFirst(); err != nil {
				return err
			}
		}
		if n == 0 {
			continue
		}
		if _, err := c.nc.Write(b[:n]); err != nil {
			return err
		}
		c.countWritten(n)
		c.out.noteProgress()
		b = b[n:]
	}
	return nil
}

// writeFirst writes what goes before the next packets: the rest that a worker has left, and Pongs.
func (c *conn) writeFirst() error {
	if c.wire != nil {
		if err := c.wire.Drain(); err != nil {
			return err
		}
	}
	return c.writePongs()
}

// unblock makes the reader return.
func (c *conn) unblock() {
	c.nc.SetReadDeadline(time.Unix(1, 0))
	if c.wire != nil {
		c.wire.Kick()
	}
}
