package broker

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/tcpack"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	// maxRemembered is how many acknowledged direct messages a connection remembers.
	maxRemembered = 64
	// ackGrace is how long after its expiry a client may still acknowledge a direct message that has reached it.
	// Many libraries acknowledge only when the application has handled the message.
	ackGrace = 30 * time.Second
)

// A directFlight is a direct message that was sent with QoS 1.
type directFlight struct {
	id      string
	done    chan struct{} // closed when outcome is set
	outcome Outcome
	expiry  *time.Timer // nil: it does not expire
	expired bool        // expiry now measures ackGrace
}

// directFlights holds the direct messages of one connection. out.mu guards it.
type directFlights struct {
	open    map[uint16]*directFlight // by packet identifier
	settled []*directFlight          // the oldest first
}

// find returns the flight of a message with an ID, or nil.
func (all *directFlights) find(id string) *directFlight {
	if all == nil || id == "" {
		return nil
	}
	for _, f := range all.open {
		if f.id == id {
			return f
		}
	}
	if i := slices.IndexFunc(all.settled, func(f *directFlight) bool { return f.id == id }); i >= 0 {
		return all.settled[i]
	}
	return nil
}

// acknowledge ends the flight with a packet identifier, if there is one.
func (all *directFlights) acknowledge(packet uint16, code mqtt.ReasonCode) {
	if all == nil || all.open[packet] == nil {
		return
	}
	f := all.open[packet]
	delete(all.open, packet)
	stopTimer(f.expiry)
	f.outcome = Acknowledged
	if code.IsError() {
		f.outcome = Rejected
	}
	close(f.done)
	if len(all.settled) == maxRemembered {
		all.settled = slices.Delete(all.settled, 0, 1)
	}
	all.settled = append(all.settled, f)
}

// abandonDirectLocked stops the timers when the connection ends, and keeps the kernel from delivering
// afterwards a message that expires.
func (c *conn) abandonDirectLocked() {
	if c.out.direct == nil {
		return
	}
	for _, f := range c.out.direct.open {
		if f.expiry != nil {
			f.expiry.Stop()
			tcpack.DiscardOnClose(c.peer.raw)
		}
	}
}

// sendDirect sends m, and waits for its acknowledgement.
func (c *conn) sendDirect(ctx context.Context, m *Direct, d engine.Delivery) Outcome {
	f, outcome := c.writeDirect(ctx, m, d)
	if f == nil {
		return outcome
	}
	select {
	case <-f.done:
	case <-c.ctx.Done():
	case <-ctx.Done():
	}
	select {
	case <-f.done: // a device that restarts closes its connection right after the PUBACK
		return f.outcome
	default:
		return Unconfirmed
	}
}

// writeDirect writes m as soon as there is room. It returns the flight to wait for, or else the outcome.
func (c *conn) writeDirect(ctx context.Context, m *Direct, d engine.Delivery) (*directFlight, Outcome) {
	o := &c.out
	if !m.Expires.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.Expires.Sub(c.b.cfg.Now()))
		defer cancel()
	}
	stop := context.AfterFunc(ctx, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.room.Broadcast()
	})
	defer stop()

	o.mu.Lock()
	defer o.mu.Unlock()
	for {
		if f := o.direct.find(m.ID); f != nil {
			return f, Unconfirmed
		}
		if o.end != nil || ctx.Err() != nil {
			return nil, NotSent
		}
		windowFull := d.QoS > 0 && o.inflight.len() >= c.window
		if !c.pausedLocked() && o.hold == 0 && !windowFull && c.mayPullLocked() {
			break
		}
		o.room.Wait()
	}
	var packet uint16
	if d.QoS > 0 {
		packet = c.directPacketLocked()
	}
	grant := c.grant.Load()
	if !c.writeLocked(m.message(grant), &d, packet, false) {
		expired := !m.Expires.IsZero() && !c.b.cfg.Now().Before(m.Expires)
		if expired || c.grant.Load() != grant || !grant.Receives(m.Topic) || c.subs.withholds(m.Topic) {
			return nil, NotSent
		}
		return nil, TooLarge
	}
	if d.QoS == 0 {
		return nil, Written
	}
	return c.trackDirectLocked(m, packet), Unconfirmed
}

// directPacketLocked returns a free packet identifier. It is far from those that the session's queue uses
// now, and random, so that a late PUBACK from an earlier connection is unlikely to name it.
func (c *conn) directPacketLocked() uint16 {
	const quarter = 1 << 14
	offset := c.out.cursor + quarter + engine.Offset(rand.N(2*quarter))
	for ; ; offset++ {
		if _, used := c.out.inflight.get(packetID(offset)); !used {
			return packetID(offset)
		}
	}
}

// trackDirectLocked notes that m awaits its PUBACK.
func (c *conn) trackDirectLocked(m *Direct, packet uint16) *directFlight {
	o := &c.out
	if o.direct == nil {
		o.direct = &directFlights{open: map[uint16]*directFlight{}}
	}
	f := &directFlight{id: m.ID, done: make(chan struct{})}
	if !m.Expires.IsZero() {
		f.expiry = time.AfterFunc(m.Expires.Sub(c.b.cfg.Now()), func() { c.directExpired(f, packet) })
	}
	o.direct.open[packet] = f
	o.inflight.put(packet, outgoing{qos: 1})
	return f
}

// directExpired resets a connection on which an expired message may still be under way, so that it
// cannot arrive late. A client that has received everything gets more time for its acknowledgement.
func (c *conn) directExpired(f *directFlight, packet uint16) {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.end != nil || o.direct.open[packet] != f {
		return
	}
	underWay := len(o.buf) > 0 || o.writing > 0 || tcpack.Pending(c.peer.raw)
	if !underWay && !f.expired {
		f.expired = true
		f.expiry.Reset(ackGrace)
		return
	}
	c.endLocked(ending{code: mqtt.QuotaExceeded, msg: "a message was not acknowledged before it expired", urgent: true})
	if underWay {
		c.peer.abort()
	}
}
