// Package streammux carries the MQTT streams of many clients over one connection.
//
// A write only appends to a shared buffer, and one system call sends what all streams
// have written meanwhile. There is no timer. Each stream has its own window, so a
// slow client delays no other. Where the connection is polled, one worker reads it, serves
// its streams and sends the result, so a message wakes each node once.
//
//	frame: kind 1 | stream 8 | number 4 | that many bytes, if it is data
package streammux

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/keepmq/keepmq/internal/base/netpoll"
)

// The kinds of frames. Other releases read them.
const (
	frameOpen   = iota
	frameData   // at most maxData bytes
	frameCredit // the sender has read that many bytes
	frameEnd    // the sender writes no more
	frameClose  // nor does it read
)

const (
	header     = 13
	window     = 128 << 10 // unread bytes of one stream
	maxData    = 32 << 10
	maxPending = 256 << 10 // unsent bytes of all streams
)

var be = binary.BigEndian

// A Session is one end of the connection. One end opens all streams.
type Session struct {
	nc    net.Conn
	wire  *netpoll.Conn // below nc; nil: it cannot be polled
	in    *bufio.Reader
	serve func(net.Conn)
	tasks sync.WaitGroup
	done  chan struct{} // closed when reading has ended

	mu      sync.Mutex // guards the fields below, and those of the streams
	sending bool       // somebody sends pending, or will
	pending []byte
	spare   []byte  // the buffer that pending was before
	tail    *stream // whose data frame ends pending, and may grow; nil: nobody's
	tailAt  int
	crowded []*stream // wait for room in pending
	streams map[uint64]*stream
	lastID  uint64
	closed  bool
}

// New takes over nc. Call Run next. If a netpoll.Conn lies below nc, the streams are
// netpoll.Pollable.
func New(nc net.Conn) *Session {
	return &Session{nc: nc, wire: netpoll.Below(nc), in: bufio.NewReaderSize(nc, 2*maxData), streams: map[uint64]*stream{}, done: make(chan struct{})}
}

// Run carries the streams until the connection ends. It calls serve, which may be nil,
// on a new goroutine for each stream that the peer opens, and waits for those calls.
// The stream stays open when serve returns.
func (s *Session) Run(serve func(net.Conn)) {
	s.serve = serve
	if s.wire == nil || s.wire.Start(s) != nil {
		s.Ready(nil)
	}
	<-s.done
	s.close()
	s.tasks.Wait()
}

// Ready is part of netpoll.Handler. It passes the frames that have arrived to their streams.
func (s *Session) Ready(w *netpoll.Worker) bool {
	for {
		frame, err := peekFrame(s.in)
		if errors.Is(err, netpoll.ErrAgain) {
			return true
		}
		if err != nil || !s.receive(w, frame[0], be.Uint64(frame[1:]), int(be.Uint32(frame[9:])), frame[header:]) {
			close(s.done)
			return false
		}
		_, _ = s.in.Discard(len(frame)) // it is buffered
	}
}

func peekFrame(r *bufio.Reader) ([]byte, error) {
	frame, err := r.Peek(header)
	switch {
	case err != nil:
		return nil, err
	case be.Uint32(frame[9:]) > window:
		return nil, io.ErrShortBuffer
	case frame[0] == frameData:
		return r.Peek(header + int(be.Uint32(frame[9:])))
	}
	return frame, nil
}

// receive handles one frame, and reports false if the peer broke the protocol.
func (s *Session) receive(w *netpoll.Worker, kind byte, id uint64, n int, data []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.streams[id]
	if kind == frameOpen {
		if id <= s.lastID || s.serve == nil {
			return false
		}
		opened := s.add(id).conn()
		s.tasks.Go(func() { s.serve(opened) })
		return true
	}
	if st == nil { // closed here
		return true
	}
	announced := st.readable()
	switch {
	case kind == frameData && st.unread()+n <= window:
		st.store(data)
	case kind == frameCredit && st.credit+n <= window:
		st.credit += n
	case kind == frameEnd:
		st.ended = true
	case kind == frameClose:
		st.ended, st.mute = true, true
	default:
		return false
	}
	st.changed.Broadcast()
	if !announced && st.readable() && st.Polled() {
		w.Then(&st.Reader)
	}
	return true
}

// Open opens a stream. It fails only if the connection has ended.
func (s *Session) Open() (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, net.ErrClosed
	}
	st := s.add(s.lastID + 1)
	s.queue(frameOpen, st, 0)
	return st.conn(), nil
}

func (s *Session) add(id uint64) *stream {
	st := &stream{s: s, id: id, credit: window}
	st.changed.L = &s.mu
	s.streams[id], s.lastID = st, id
	return st
}

func (s *Session) close() {
	s.nc.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, st := range s.streams {
		st.changed.Broadcast()
		st.Kick()
	}
}
