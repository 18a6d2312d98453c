package streammux

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// buffers hold unread data. An idle stream has none.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// A stream is a net.Conn inside a Session, whose mutex guards it.
type stream struct {
	s       *Session
	id      uint64
	changed sync.Cond
	writers int // that wait

	in              *bytes.Buffer // from buffers, or nil
	consumed        int           // read, and not yet credited to the peer
	credit          int
	readBy, writeBy time.Time

	ended  bool // the peer writes no more
	mute   bool // this end may write no more
	closed bool
}

// wait waits for any change, or until the deadline.
func (st *stream) wait(deadline time.Time) {
	if !deadline.IsZero() {
		defer time.AfterFunc(time.Until(deadline), func() { _ = st.change(func() {}) }).Stop()
	}
	st.changed.Wait()
}

func (st *stream) change(fn func()) error {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	fn()
	st.changed.Broadcast()
	return nil
}

func passed(deadline time.Time) bool { return !deadline.IsZero() && time.Until(deadline) <= 0 }

func (st *stream) unread() int {
	if st.in == nil {
		return 0
	}
	return st.in.Len()
}

func (st *stream) store(data []byte) {
	if st.in == nil {
		st.in = buffers.Get().(*bytes.Buffer)
	}
	st.in.Write(data)
}

// read waits for data, and calls take to remove some of it from st.in.
func (st *stream) read(take func()) (int, error) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	for ; ; st.wait(st.readBy) {
		switch n := st.unread(); {
		case st.closed:
			return 0, net.ErrClosed
		case passed(st.readBy):
			return 0, os.ErrDeadlineExceeded
		case n > 0:
			take()
			n -= st.unread()
			if st.consumed += n; st.consumed >= window/2 {
				st.s.queue(frameCredit, st, st.consumed)
				st.consumed = 0
			}
			return n, nil
		case st.ended, st.s.closed:
			return 0, io.EOF
		}
	}
}

func (st *stream) Read(b []byte) (int, error) {
	return st.read(func() {
		copy(b, st.in.Next(len(b)))
		if st.in.Len() == 0 {
			st.in.Reset()
			buffers.Put(st.in)
			st.in = nil
		}
	})
}

func (st *stream) Write(b []byte) (written int, err error) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	for s := st.s; written < len(b); {
		switch n := min(len(b)-written, st.credit, maxData); {
		case st.mute, s.closed:
			return written, net.ErrClosed
		case passed(st.writeBy):
			return written, os.ErrDeadlineExceeded
		case n > 0 && len(s.pending) <= maxPending:
			s.queueData(st, b[written:written+n])
			st.credit -= n
			written += n
		default:
			if n > 0 {
				s.crowded = append(s.crowded, st)
			}
			st.writers++
			st.wait(st.writeBy)
			st.writers--
		}
	}
	return written, nil
}

// CloseWrite gives the peer io.EOF after what was written.
func (st *stream) CloseWrite() error {
	return st.change(func() {
		st.s.queue(frameEnd, st, 0)
		st.mute = true
	})
}

// Close never blocks. The peer can still read what was written.
func (st *stream) Close() error {
	return st.change(func() {
		if !st.closed {
			st.s.queue(frameClose, st, 0)
			delete(st.s.streams, st.id)
			st.closed, st.mute, st.in = true, true, nil
		}
	})
}

func (st *stream) SetDeadline(t time.Time) error {
	return st.change(func() { st.readBy, st.writeBy = t, t })
}

func (st *stream) SetReadDeadline(t time.Time) error { return st.change(func() { st.readBy = t }) }

// SetWriteDeadline does not wake the reader unless a writer waits, because the broker calls it for every write.
func (st *stream) SetWriteDeadline(t time.Time) error {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	st.writeBy = t
	if st.writers > 0 {
		st.changed.Broadcast()
	}
	return nil
}

func (st *stream) LocalAddr() net.Addr  { return st.s.nc.LocalAddr() }
func (st *stream) RemoteAddr() net.Addr { return st.s.nc.RemoteAddr() }
