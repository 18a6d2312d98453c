package broker

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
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
	var up sync.WaitGroup
	defer up.Wait()
	up.Go(func() {
		forward(early, c.nc, func(b []byte) error {
			_, err := owner.Write(b) // no deadline: this is how the owner slows a client down
			return err
		})
		// Closing fully could reset the connection before the owner has read DISCONNECT.
		owner.SetReadDeadline(time.Now().Add(c.b.cfg.WriteTimeout))
		if half, ok := owner.(interface{ CloseWrite() error }); !ok || half.CloseWrite() != nil {
			owner.Close()
		}
	})
	forward(answer, owner, func(b []byte) error {
		c.nc.SetWriteDeadline(time.Now().Add(c.b.cfg.WriteTimeout))
		_, err := c.nc.Write(b)
		if err != nil { // the client may have sent its last packets and left: read those first
			c.nc.SetReadDeadline(time.Now().Add(closeTimeout))
		}
		c.nc.SetWriteDeadline(time.Time{})
		return err
	})
	below(owner).Close()
	c.close()
}

// relayBuffer is all the buffer that one direction of an idle connection holds.
const relayBuffer = 1 << 10

// forward passes first and then everything from r to write, until reading fails. After a
// failed write it discards the rest.
func forward(first []byte, r io.Reader, write func([]byte) error) {
	w := &lenientWriter{write: write}
	_, _ = w.Write(first)
	_, _ = io.CopyBuffer(w, r, make([]byte, relayBuffer)) // any end is the end of the connection
}

type lenientWriter struct {
	write  func([]byte) error
	failed bool
}

func (w *lenientWriter) Write(b []byte) (int, error) {
	w.failed = w.failed || len(b) > 0 && w.write(b) != nil
	return len(b), nil
}
