package sessionlink

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

const (
	// chunkSize is the size from which a chunk takes no more frames.
	chunkSize = 256 << 10
	// A receiver confirms at the latest after so many chunks or bytes.
	confirmChunks = 64
	confirmBytes  = chunkSize
)

// A chunk has whole frames, and confirms those of the other direction.
type chunk struct {
	_         struct{} `cbor:",toarray"`
	Number    uint64   // from 1; 0: it only confirms
	Confirmed uint64   // the latest chunk that its sender has handled
	Urgent    bool     // somebody waits for the confirmation
	Stopping  bool     // its sender is a node that sends its clients away
	Frames    []byte
}

// A stream carries frames between one Client and one Host, in order and each once, over one link
// after the other. It keeps what it has sent until the other end confirms it.
type stream struct {
	wake      chan struct{}
	confirmed atomic.Uint64 // the latest chunk that the other end has handled
	backlog   atomic.Int64  // bytes that it has not confirmed
	sending   sync.Mutex    // one link at a time

	mu          sync.Mutex // guards the fields below
	open        chunk      // takes frames
	sealed      []chunk    // not confirmed, in order
	transmitted uint64     // the latest chunk that was given to a link
	spare       []byte

	receiving      sync.Mutex // guards the two fields below, and lets one chunk be handled at a time
	owed, owedSize int        // chunks and bytes since a confirmation was last due
	received       atomic.Uint64
}

func newStream() *stream {
	return &stream{wake: make(chan struct{}, 1), open: chunk{Number: 1}}
}

// write queues a frame without blocking, and returns the number of its chunk.
func (s *stream) write(f frame, urgent bool) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, number := len(s.open.Frames), s.open.Number
	s.open.Frames = f.append(s.open.Frames)
	s.open.Urgent = s.open.Urgent || urgent
	s.backlog.Add(int64(len(s.open.Frames) - before))
	if len(s.open.Frames) >= chunkSize {
		s.seal()
	}
	if before == 0 {
		s.signal()
	}
	return number
}

func (s *stream) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// seal begins the next chunk. mu is held.
func (s *stream) seal() {
	s.sealed = append(s.sealed, s.open)
	s.open, s.spare = chunk{Number: s.open.Number + 1, Frames: s.spare[:0]}, nil
}

// wasTransmitted reports whether a chunk may have reached the other end.
func (s *stream) wasTransmitted(number uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return number <= s.transmitted
}

// send writes to a link until the link or ctx ends. It begins with all unconfirmed chunks.
// stopping reports whether this end is stopping.
func (s *stream) send(ctx context.Context, link *rpc.Conn, stopping func() bool) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	var sent uint64
	for {
		c, more := s.next(sent)
		sent = max(sent, c.Number)
		c.Confirmed = s.received.Load()
		c.Stopping = stopping()
		if err := noteChunk.SendWait(ctx, link, c); err != nil {
			return err
		}
		s.recycle()
		if more {
			continue
		}
		select {
		case <-s.wake:
		case <-link.Done():
			return link.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// next returns the first unconfirmed chunk after sent, or an empty one, and whether others wait.
func (s *stream) next(sent uint64) (c chunk, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	number := max(sent, s.confirmed.Load()) + 1
	if number == s.open.Number && len(s.open.Frames) > 0 {
		s.seal()
	}
	if number >= s.open.Number {
		return chunk{}, false
	}
	if invariant.Enabled {
		invariant.Check(number <= s.transmitted+1, "chunk %d is sent after %d", number, s.transmitted)
	}
	s.transmitted = max(s.transmitted, number)
	return s.sealed[number-s.sealed[0].Number], number+1 < s.open.Number || len(s.open.Frames) > 0
}

// recycle frees the confirmed chunks. Only the sender calls it, so none of them is being sent.
func (s *stream) recycle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.sealed) > 0 && s.sealed[0].Number <= s.confirmed.Load() {
		if frames := s.sealed[0].Frames; cap(frames) <= 2*chunkSize {
			s.spare = frames
		}
		s.sealed[0] = chunk{}
		s.sealed = s.sealed[1:]
	}
}

// confirm notes that the other end has handled all chunks up to a number.
func (s *stream) confirm(number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	number = min(number, s.transmitted)
	for n := s.confirmed.Load() + 1; n <= number; n++ {
		s.backlog.Add(-int64(len(s.sealed[n-s.sealed[0].Number].Frames)))
		s.confirmed.Store(n)
	}
}

// receive passes the frames of a chunk to handle, unless an earlier link has brought them.
// Their bodies stay valid.
func (s *stream) receive(c chunk, handle func(frame) error) error {
	s.confirm(c.Confirmed)
	s.receiving.Lock()
	defer s.receiving.Unlock()
	if c.Number != s.received.Load()+1 {
		return nil
	}
	d := decoder{rest: c.Frames}
	for len(d.rest) > 0 {
		f := d.frame()
		if d.err != nil {
			return d.err
		}
		if err := handle(f); err != nil {
			return err
		}
	}
	s.received.Store(c.Number)
	s.owed++
	s.owedSize += len(c.Frames)
	if c.Urgent || s.owed >= confirmChunks || s.owedSize >= confirmBytes {
		s.owed, s.owedSize = 0, 0
		s.signal()
	}
	return nil
}
