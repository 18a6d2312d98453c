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
	s := &sender{write: write}
	s.changed.L = &s.mu
	defer s.wait()
	s.add(first)
	for buf := make([]byte, relayBuffer); ; {
		n, err := r.Read(buf)
		if s.add(buf[:n]); err != nil {
			return
		}
	}
}

// A sender writes in the background. TLS returns one record per read, and a system call
// for each would cost more than all the rest.
type sender struct {
	write func([]byte) error

	mu      sync.Mutex // guards the fields below
	changed sync.Cond
	waiting *[]byte // from batches; nil if there is nothing to write
	running bool
	failed  bool
}

// add queues b, and blocks while maxWrite bytes are waiting.
func (s *sender) add(b []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.waiting != nil && len(*s.waiting)+len(b) > maxWrite {
		s.changed.Wait()
	}
	if len(b) == 0 {
		return
	}
	if s.waiting == nil {
		s.waiting = batches.Get().(*[]byte)
	}
	*s.waiting = append(*s.waiting, b...)
	if !s.running {
		s.running = true
		go s.run()
	}
}

func (s *sender) run() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.waiting != nil {
		b, failed := s.waiting, s.failed
		s.waiting = nil
		s.changed.Signal()
		s.mu.Unlock()
		failed = failed || s.write(*b) != nil
		*b = (*b)[:0]
		batches.Put(b)
		s.mu.Lock()
		s.failed = failed
	}
	s.running = false
	s.changed.Signal()
}

func (s *sender) wait() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.running {
		s.changed.Wait()
	}
}
