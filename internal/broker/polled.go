package broker

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/base/netpoll"
	"github.com/keepmq/keepmq/internal/broker/tlstrim"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// A connection to the broker's own listener, with or without WebSocket, is polled from soon
// after CONNACK on: it has no goroutine, and what the handshake left behind on a stack
// is gone. The worker that is told of it runs Ready, which is the reader as
// elsewhere. Whatever may wait calls block first.

// openPoller starts the poller. Without one the broker works all the same.
func (b *Broker) openPoller() *netpoll.Poller {
	if b.isDraining() {
		return nil
	}
	p, err := netpoll.Open()
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		b.log.Error("connections cannot be polled: each has a goroutine", "err", err)
	}
	return p
}

// pollable returns nc as a connection that can be polled, if it is of that kind.
func (b *Broker) pollable(nc net.Conn) net.Conn {
	if _, ok := nc.(syscall.Conn); !ok {
		return nc
	}
	return b.poll().Wrap(nc)
}

// How long a client is read after CONNACK before it is polled, and for how many packets.
const (
	lingerTime    = 100 * time.Millisecond
	lingerPackets = 8
)

// linger reads what the client says right after it was let in. Many devices come, say
// something and go: to have them polled would cost more than all they say. With nil the
// client has stayed.
func (c *conn) linger() (err error) {
	if c.wire == nil {
		return nil // it cannot be polled
	}
	c.nc.SetReadDeadline(time.Now().Add(lingerTime))
	for n := 0; n < lingerPackets && err == nil; n++ {
		err = c.readOne()
	}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	c.nc.SetReadDeadline(time.Time{})
	if c.ending.Load() { // the deadline may have been there to tell us
		return errEnded
	}
	return nil
}

// poll hands the connection to the poller, if it can be polled. It reports
// whether that one serves it from here on.
func (c *conn) poll() bool {
	if c.wire == nil {
		return false
	}
	c.b.wg.Add(1) // for finish; the caller still counts
	c.in.owned()
	c.peer.shed()
	scratches.Put(c.work)
	c.work = nil
	if err := c.wire.Start(c); err != nil {
		c.in.waits = true
		c.work = new(scratch)
		c.b.wg.Done()
		c.log().Error("cannot poll a connection", "err", err)
		return false
	}
	return true
}

// Ready is part of netpoll.Handler.
func (c *conn) Ready(w *netpoll.Worker) bool {
	c.worker, c.work = w, scratches.Get().(*scratch)
	if c.out.stuck.Load() {
		c.block() // an answer of TLS itself would wait for the client to read
	}
	secured := c.peer.Conn.(*tls.Conn)
	tlstrim.Lend(secured, &c.work.records)
	err := c.read()
	tlstrim.Reclaim(secured, &c.work.records)
	scratches.Put(c.work)
	c.worker, c.work = nil, nil
	if errors.Is(err, netpoll.ErrAgain) {
		c.in.park()
		return true
	}
	switch {
	case c.revokedInACrowd():
		time.AfterFunc(time.Second, func() { c.last(err) })
	case w.Blocked():
		c.last(err)
	default:
		go c.last(err) // the worker has others to serve, and would be scheduled behind all who end
	}
	return false
}

// promptRevocations is how many revoked connections a second are cleaned up at once.
const promptRevocations = 200

// revokedInACrowd reports whether the cleanup of a closed connection should wait a second.
// When a whole fleet is revoked, that second belongs to disconnecting the rest of it.
func (c *conn) revokedInACrowd() bool {
	if !c.ending.Load() || !c.out.end.revoked { // constant once ending is set
		return false
	}
	_, prompt := c.b.revocations.Take(1, promptRevocations, quota.Now(), 0)
	return !prompt
}

// maxFarewells is how many polled connections end at a time. When a network loses
// thousands of clients at one moment, those who are still there wait for a few of
// them and not for all. None of these waits for a client; some wait for the disk,
// together, so there must not be too few.
const maxFarewells = 1024

// last ends a connection that was polled.
func (c *conn) last(err error) {
	c.b.farewells <- struct{}{}
	c.stop(err)
	<-c.b.farewells
	c.wg.Wait() // for what the client still reads
	c.b.farewells <- struct{}{}
	c.settle()
	<-c.b.farewells
	c.close()
	c.b.wg.Done()
}

// block is called by the reader before it waits for anything: a worker must not
// keep others waiting.
func (c *conn) block() {
	c.at = 0
	if c.worker != nil {
		c.worker.Block()
	}
}

// Flush is part of netpoll.Task: it writes what is there to be written, as far as the
// client takes it. What is left, has attachments or has to say goodbye is left to a goroutine.
func (c *conn) Flush() {
	if c.flushNow() {
		c.wg.Done()
		return
	}
	go func() {
		defer c.wg.Done()
		c.flush()
	}()
}

// flushNow reports whether all was written, and the connection goes on.
func (c *conn) flushNow() bool {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.end == nil {
		if !o.due() {
			o.running = false
			return true
		}
		if len(o.attached) > 0 {
			return false
		}
		b, box := o.buf, o.box
		o.buf, o.box, o.pongs, o.writing = nil, nil, false, len(b)
		o.mu.Unlock()
		c.sizeRecords(b)
		n, err := c.writeNow(b)
		o.mu.Lock()
		if err != nil || n < len(b) || c.wire.Pending() {
			o.left, o.failed = b[n:], err
			o.stuck.Store(true)
			return false
		}
		o.giveBack(b, box)
		o.writing = 0
		c.flushedLocked()
	}
	return false
}

// writeNow writes b as far as the client takes it.
func (c *conn) writeNow(b []byte) (done int, err error) {
	c.wire.Inline(true)
	defer c.wire.Inline(false)
	err = c.writePongs()
	for done < len(b) && err == nil && (done == 0 || !c.wire.Pending()) {
		var n int
		n, err = c.nc.Write(b[done:min(len(b), done+maxWrite)])
		done += n
	}
	c.countWritten(done)
	return done, err
}
