package broker

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/netpoll"
	"github.com/keepmq/keepmq/internal/broker/tlstrim"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// relaying registers c for Release until done is called.
func (b *Broker) relaying(c *conn, org auth.OrgID) (done func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.relays[c] = org
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.relays, c)
	}
}

// relay copies bytes between the client and its owner until both directions have ended.
// answer is what has been read from the owner already.
func (c *conn) relay(owner net.Conn, answer []byte) {
	early := bytes.Clone(c.in.bytes())
	c.in.skip(len(early))
	c.in.release()
	if c.nc == net.Conn(c.peer) {
		c.peer.shed()
	}
	defer context.AfterFunc(c.ctx, c.peer.abort)()
	// Writing to the owner has no deadline: this is how it slows a client down.
	up := &direction{from: c.nc, to: owner, done: make(chan struct{})}
	down := &direction{from: owner, to: c.nc, done: make(chan struct{}), timeout: c.b.cfg.WriteTimeout}
	// The client may have sent its last packets and left: read those first.
	down.onFailure = func() { time.AfterFunc(closeTimeout, c.unblock) }
	if stream, ok := owner.(netpoll.Pollable); ok && c.wire != nil {
		up.source, up.sink, down.source, down.sink = c.wire, stream, stream, c.wire
		up.secured, up.back = c.peer.Conn.(*tls.Conn), down
	}
	go up.start(early)
	go down.start(answer)
	select {
	case <-down.done:
	case <-up.done:
		// Closing fully could reset the connection before the owner has read DISCONNECT.
		if half, ok := owner.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
			owner.Close()
		}
		defer time.AfterFunc(c.b.cfg.WriteTimeout, func() { below(owner).Close() }).Stop()
		<-down.done
	}
	below(owner).Close()
	c.close()
	<-up.done
}

// A direction copies one way until reading fails. After a failed write it discards the rest.
type direction struct {
	from, to     net.Conn
	source, sink netpoll.Pollable // below from and to; nil: it needs a goroutine
	timeout      time.Duration    // for one write; 0: none
	onFailure    func()           // of a write; may be nil
	done         chan struct{}

	secured *tls.Conn  // from, if that is a polled client
	back    *direction // writes to it

	failed bool
	waits  atomic.Bool // in a write
}

// relayBuffer is the buffer of a direction that is not polled. A polled one has none while idle.
const relayBuffer = 1 << 10

// start writes first, and then copies. It returns early if the poller takes over.
func (d *direction) start(first []byte) {
	if len(first) > 0 {
		_, _ = d.Write(first)
	}
	if d.source == nil || d.source.Start(d) != nil {
		_, _ = io.CopyBuffer(d, d.from, make([]byte, relayBuffer)) // any end is the end of the connection
		close(d.done)
	}
}

type relayScratch struct {
	records bytes.Buffer // lent to TLS
	data    [maxWrite]byte
}

var relayScratches = sync.Pool{New: func() any { return new(relayScratch) }}

// Ready is part of netpoll.Handler.
func (d *direction) Ready(w *netpoll.Worker) bool {
	work := relayScratches.Get().(*relayScratch)
	defer relayScratches.Put(work)
	if d.secured != nil {
		if d.back.waits.Load() {
			w.Block() // an answer of TLS itself would wait for the client to read
		}
		tlstrim.Lend(d.secured, &work.records)
		defer tlstrim.Reclaim(d.secured, &work.records)
	}
	for {
		n, err := io.ReadFull(d.from, work.data[:]) // stops when nothing more has arrived
		if n > 0 && !d.failed {
			d.pass(w, work.data[:n])
		}
		if errors.Is(err, netpoll.ErrAgain) {
			return true
		} else if err != nil {
			close(d.done)
			return false
		}
	}
}

// pass writes b, and releases the worker if the receiver has no room for it.
func (d *direction) pass(w *netpoll.Worker, b []byte) {
	if !d.sink.Polled() {
		w.Block()
		_, _ = d.Write(b)
		return
	}
	d.sink.Inline(true)
	_, err := d.to.Write(b)
	d.sink.Inline(false)
	if err != nil {
		d.fail()
	} else if d.sink.Pending() {
		w.Block()
		d.await(d.sink.Drain)
	}
}

// Write waits until b is written or discarded. It never fails.
func (d *direction) Write(b []byte) (int, error) {
	if !d.failed {
		d.await(func() error { _, err := d.to.Write(b); return err })
	}
	return len(b), nil
}

// await runs a write that may wait.
func (d *direction) await(write func() error) {
	d.waits.Store(true)
	defer d.waits.Store(false)
	if d.timeout > 0 {
		_ = d.to.SetWriteDeadline(time.Now().Add(d.timeout)) // fails only if it is closed, which the write reports
		defer func() { _ = d.to.SetWriteDeadline(time.Time{}) }()
	}
	if write() != nil {
		d.fail()
	}
}

func (d *direction) fail() {
	d.failed = true
	if d.onFailure != nil {
		d.onFailure()
	}
}
