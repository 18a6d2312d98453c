// Package trunk carries the MQTT streams of many clients over one connection.
//
// A write only appends to a shared buffer, and one system call sends what all streams
// have written meanwhile. There is no timer. Each stream has its own window, so a
// slow client delays no other.
//
//	frame: kind 1 | stream 8 | number 4 | that many bytes, if it is data
package trunk

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"runtime"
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
	nc net.Conn

	mu       sync.Mutex // guards the fields below, and those of the streams
	sendable sync.Cond
	pending  []byte
	tail     *stream // whose data frame ends pending, and may grow; nil: nobody's
	tailAt   int
	crowded  []*stream // wait for room in pending
	streams  map[uint64]*stream
	lastID   uint64
	closed   bool
}

// New takes over nc. Call Run next.
func New(nc net.Conn) *Session {
	s := &Session{nc: nc, streams: map[uint64]*stream{}}
	s.sendable.L = &s.mu
	return s
}

// Run carries the streams until the connection ends. It calls serve, which may be nil,
// on a new goroutine for each stream that the peer opens, and waits for those.
func (s *Session) Run(serve func(net.Conn)) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer s.close()
	tasks.Go(s.send)
	for r := bufio.NewReaderSize(s.nc, header+maxData); ; {
		frame, err := peekFrame(r)
		if err != nil {
			return
		}
		opened, ok := s.receive(frame[0], be.Uint64(frame[1:]), int(be.Uint32(frame[9:])), frame[header:])
		if !ok || opened != nil && serve == nil {
			return
		}
		if opened != nil {
			tasks.Go(func() { defer opened.Close(); serve(opened) })
		}
		_, _ = r.Discard(len(frame)) // it is buffered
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
func (s *Session) receive(kind byte, id uint64, n int, data []byte) (opened *stream, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.streams[id]
	switch {
	case kind == frameOpen && id > s.lastID:
		return s.add(id), true
	case st == nil: // closed here
		return nil, true
	case kind == frameData && len(st.in)+n <= window:
		st.in = append(st.in, data...)
	case kind == frameCredit && st.credit+n <= window:
		st.credit += n
	case kind == frameEnd:
		st.ended = true
	case kind == frameClose:
		st.ended, st.mute = true, true
	default:
		return nil, false
	}
	st.changed.Broadcast()
	return nil, true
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

func (s *Session) queue(kind byte, st *stream, n int) {
	s.tail, s.tailAt = nil, len(s.pending)
	s.pending = be.AppendUint32(be.AppendUint64(append(s.pending, kind), st.id), uint32(n))
	s.sendable.Signal()
}

// queueData extends the last frame if it can, so that the reader wakes once.
func (s *Session) queueData(st *stream, b []byte) {
	if s.tail != st || len(s.pending)-s.tailAt-header+len(b) > maxData {
		s.queue(frameData, st, 0)
	}
	s.tail, s.pending = st, append(s.pending, b...)
	be.PutUint32(s.pending[s.tailAt+9:], uint32(len(s.pending)-s.tailAt-header))
}

func (s *Session) send() {
	defer s.close()
	for batch := s.take(nil); len(batch) > 0; batch = s.take(batch[:0]) {
		if _, err := s.nc.Write(batch); err != nil {
			return
		}
	}
}

// take waits for pending frames, and swaps them for an empty buffer.
func (s *Session) take(empty []byte) (batch []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pending) == 0 && !s.closed {
		s.sendable.Wait()
	}
	// Let the writers that are ready to run add theirs.
	for had := 0; had < len(s.pending) && len(s.pending) < 2*maxData; {
		had = len(s.pending)
		s.mu.Unlock()
		runtime.Gosched()
		s.mu.Lock()
	}
	for _, st := range s.crowded {
		st.changed.Broadcast()
	}
	batch, s.pending, s.tail, s.crowded = s.pending, empty, nil, nil
	return batch
}

func (s *Session) close() {
	s.nc.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.sendable.Signal()
	for _, st := range s.streams {
		st.changed.Broadcast()
	}
}
