package cluster

import (
	"net"
	"runtime"
	"sync"
)

// maxPending is how many bytes may wait in a coalescer before Write blocks.
const maxPending = 256 << 10

// A coalescer joins small writes. Without it, every frame of a trunk would cost two TLS
// records and two system calls. It has no timer: a lone write goes out at once.
type coalescer struct {
	net.Conn

	mu      sync.Mutex // guards the fields below
	changed sync.Cond
	pending []byte
	closed  bool
}

func coalesce(nc net.Conn) net.Conn {
	c := &coalescer{Conn: nc}
	c.changed.L = &c.mu
	go c.flush() // ends with Close
	return c
}

func (c *coalescer) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.pending) > maxPending && !c.closed {
		c.changed.Wait()
	}
	if c.closed {
		return 0, net.ErrClosed
	}
	c.pending = append(c.pending, b...)
	c.changed.Broadcast()
	return len(b), nil
}

func (c *coalescer) flush() {
	defer c.Close()
	for batch := c.take(nil); len(batch) > 0; batch = c.take(batch[:0]) {
		if _, err := c.Conn.Write(batch); err != nil {
			return
		}
	}
}

// take waits for pending bytes, and swaps them for an empty buffer.
func (c *coalescer) take(empty []byte) (batch []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.pending) == 0 && !c.closed {
		c.changed.Wait()
	}
	// Let the writers that are ready to run add theirs.
	for had := 0; had < len(c.pending) && len(c.pending) < bufferSize; {
		had = len(c.pending)
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}
	batch, c.pending = c.pending, empty
	c.changed.Broadcast()
	return batch
}

func (c *coalescer) Close() error {
	c.mu.Lock()
	c.closed = true
	c.changed.Broadcast()
	c.mu.Unlock()
	return c.Conn.Close()
}
