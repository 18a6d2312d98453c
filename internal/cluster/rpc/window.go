package rpc

import (
	"context"
	"sync"
)

// windowSize is the number of unanswered bytes at which a Window is full.
const windowSize = 4 << 20

// A Window is the flow control of pipelined requests. When it is full, senders wait until half of it is free.
// Each sender may exceed it by one request. The zero Window is empty.
type Window struct {
	mu   sync.Mutex // guards the fields below
	used int
	room chan struct{} // nil unless the window is full
}

// Await waits until the window is not full. It calls mayWait first, unless that is nil.
func (w *Window) Await(ctx context.Context, mayWait func()) error {
	for {
		w.mu.Lock()
		room := w.room
		w.mu.Unlock()
		if room == nil {
			return nil
		}
		if mayWait != nil {
			mayWait()
		}
		select {
		case <-room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// IsEmpty reports whether all requests are answered.
func (w *Window) IsEmpty() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.used == 0
}

// Take counts a request of n bytes.
func (w *Window) Take(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used += n
	if w.room == nil && w.used >= windowSize {
		w.room = make(chan struct{})
	}
}

// Give frees the bytes of a request that is answered.
func (w *Window) Give(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used -= n
	if w.room != nil && w.used <= windowSize/2 {
		close(w.room)
		w.room = nil
	}
}
