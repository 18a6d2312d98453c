package rpc

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	highWater  = 1 << 20          // unsent bytes at which the senders that can wait are blocked
	maxBacklog = 64 << 20         // unsent bytes from senders that cannot wait
	maxStall   = 10 * time.Second // for one write to a peer that pings but does not read
)

// An outbox collects frames while the previous ones are being written.
type outbox struct {
	ready chan struct{}

	mu      sync.Mutex // guards the fields below
	buf     []byte
	backlog int           // bytes of buf that post added
	taken   chan struct{} // closed when the writer takes buf; nil if nobody waits
}

// post queues f without waiting. Rather than leave a gap, it closes a connection that
// has fallen too far behind.
func (c *Conn) post(f frame) error {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.backlog > maxBacklog {
		c.fail(fmt.Errorf("the peer is more than %d bytes behind", maxBacklog))
	}
	if c.ctx.Err() != nil {
		return c.Err()
	}
	o.buf = f.append(o.buf)
	o.backlog += f.size()
	signal(o.ready)
	return nil
}

// send queues f once there is room.
func (c *Conn) send(ctx context.Context, f frame) error {
	o := &c.out
	for {
		if err := c.ended(ctx); err != nil {
			return err
		}
		o.mu.Lock()
		if len(o.buf) < highWater {
			o.buf = f.append(o.buf)
			o.mu.Unlock()
			signal(o.ready)
			return nil
		}
		if o.taken == nil {
			o.taken = make(chan struct{})
		}
		taken := o.taken
		o.mu.Unlock()
		select {
		case <-taken:
		case <-ctx.Done():
		case <-c.Done():
		}
	}
}

// ended returns the error of the connection or else that of ctx.
func (c *Conn) ended(ctx context.Context) error {
	if c.ctx.Err() != nil {
		return c.Err()
	}
	return ctx.Err()
}

// take returns the queued bytes and reuses spare for the next ones.
func (o *outbox) take(spare []byte) []byte {
	if cap(spare) > 2*highWater {
		spare = nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.buf
	o.buf, o.backlog = spare[:0], 0
	if o.taken != nil {
		close(o.taken)
		o.taken = nil
	}
	return b
}

func (c *Conn) write() error {
	ping := time.NewTimer(sleep.Aligned(pingEvery))
	defer ping.Stop()
	var b []byte
	for {
		select {
		case <-c.out.ready:
			b = c.out.take(b)
		case <-ping.C:
			ping.Reset(sleep.Aligned(pingEvery))
			b = frame{kind: kindPing}.append(c.out.take(b))
		case <-c.Done():
			return c.Err()
		}
		for part := range slices.Chunk(b, 256<<10) {
			if err := c.nc.SetWriteDeadline(time.Now().Add(maxStall)); err != nil {
				return err
			}
			if _, err := c.nc.Write(part); err != nil {
				return err
			}
		}
	}
}
