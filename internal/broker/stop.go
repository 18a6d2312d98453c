package broker

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// maxDrainGap is the longest time between two connections that Drain ends.
const maxDrainGap = 10 * time.Millisecond

// endAway ends a connection for a reason that should make the client reconnect.
// DISCONNECT cannot carry Server unavailable.
func endAway(why error) ending {
	reason := errs.Message(why)
	if reason == "" {
		reason = "a part of the server does not answer; connect again"
	}
	return ending{code: mqtt.ServerBusy, msg: reason, err: why, urgent: true, cut: true}
}

// DisconnectAll ends every connection because a part of the server has been away for too long.
// It does not wait for them.
func (b *Broker) DisconnectAll(why error) {
	end := endAway(why)
	for _, c := range b.allConns() {
		c.end(end)
	}
}

// Drain ends the open connections one after the other, within the given time, so that they do not all
// arrive at the other brokers at once. It returns early if ctx ends. Call Shutdown afterwards.
func (b *Broker) Drain(ctx context.Context, within time.Duration) {
	conns := b.allConns()
	gap := min(within/time.Duration(max(len(conns), 1)), maxDrainGap)
	began := time.Now()
	for i, c := range conns {
		if wait := time.Until(began.Add(time.Duration(i) * gap)); wait > 0 && !sleep.For(ctx, wait) {
			return
		}
		c.end(endShutdown)
	}
}
