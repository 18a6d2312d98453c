package broker

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// reconnectTime is the minimum time that a client disconnected by Shed has to reconnect without losing anything.
const reconnectTime = 10 * time.Second

var endShed = ending{code: mqtt.UseAnotherServer, msg: "the operator is spreading the clients over the nodes; connect again", cut: true}

// Shed ends at most the given number of connections that began before a time, with a gap after each, and returns how many.
// It chooses only clients that lose nothing if they reconnect.
func (b *Broker) Shed(ctx context.Context, most int, before time.Time, gap time.Duration) (ended int) {
	next := time.Now()
	for _, c := range b.allConns() {
		if ended >= most {
			break
		}
		if !c.shed(before) {
			continue
		}
		ended++
		next = next.Add(gap)
		if !sleep.For(ctx, time.Until(next)) {
			break
		}
	}
	return ended
}

// shed ends the connection if it meets the conditions of Shed, and reports whether it did.
func (c *conn) shed(before time.Time) bool {
	if !c.wasAccepted() || c.ending.Load() || c.since > before.UnixNano() {
		return false
	}
	if c.will != nil && c.b.cfg.WillGrace < reconnectTime {
		return false
	}
	if c.persistent && !c.lasting || !c.turn.TryLock() {
		return false
	}
	defer c.turn.Unlock()
	for _, sub := range c.subs.of {
		if !c.persistent || sub.QoS == 0 {
			return false // nothing would be queued for it
		}
	}
	c.end(endShed)
	return true
}
