// Package streammux carries the MQTT streams of many clients over one connection. Nodes of earlier
// releases relay their clients to a leader in this way, so a rolling upgrade from them needs it.
//
// A write only appends to a shared buffer, and one system call sends what all streams
// have written meanwhile. Each stream has its own window, so a slow client delays no other.
//
//	frame: kind 1 | stream 8 | number 4 | that many bytes, if it is data
package streammux

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"sync"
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
	in    *bufio.Reader
	serve func(net.Conn)
	tasks sync.WaitGroup

	mu      sync.Mutex // guards the fields below, and those of the streams
	sending bool       // somebody sends pending, or will
	pending []byte
	spare   []byte  // the buffer that pending was before
	tail    *stream // the stream whose data frame is last in pending, and may grow; nil: none
	tailAt  int
	crowded []*stream // wait for room in pending
	streams map[uint64]*stream
	lastID  uint64
	closed  bool
}

// New takes over nc. Call Run next.
func New(nc net.Conn) *Session {
	return &Session{nc: nc, in: bufio.NewReaderSize(nc, 2*maxData), streams: map[uint64]*stream{}}
}

// Run carries the streams until the connection ends. It calls serve, which may be nil,
// on a new goroutine for each stream that the peer opens, and waits for those calls.
// The stream stays open when serve returns.
func (s *Session) Run(serve func(net.Conn)) {
	s.serve = serve
	for {
		frame, err := peekFrame(s.in)
		if err != nil || !s.receive(frame[0], be.Uint64(frame[1:]), int(be.Uint32(frame[9:])), frame[header:]) {
			break
		}
		_, _ = s.in.Discard(len(frame)) // it is buffered
	}
	s.close()
	s.tasks.Wait()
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
func (s *Session) receive(kind byte, id uint64, n int, data []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.streams[id]
	if kind == frameOpen {
		if id <= s.lastID || s.serve == nil {
			return false
		}
		opened := s.add(id)
		s.tasks.Go(func() { s.serve(opened) })
		return true
	}
	if st == nil { // closed here
		return true
	}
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
	return st, nil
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
	}
}
