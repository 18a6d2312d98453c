package consumer

import (
	"bytes"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A buffer holds messages with QoS 0 until they are handled. Only one goroutine removes them.
type buffer struct {
	limit int // of bytes; the last message may exceed it
	// inOrder counts the oldest messages for which all earlier messages have reached the queue. It belongs to the goroutine that removes.
	inOrder int

	mu        sync.Mutex // guards the fields below
	messages  []engine.Message
	bytes     int
	skipped   int
	latest    int64 // when the last message was received; 0: none lately
	postponed int64 // when the oldest postponed message was received; 0: there is none
}

// sizeOf estimates the memory that a buffered message takes.
func sizeOf(m *engine.Message) int {
	return len(m.Payload) + len(m.Properties) + len(m.Topic.String()) + 200
}

// add copies m, or counts it if there is no room. It reports whether m is the first after a quiet time.
func (b *buffer) add(m *engine.Message) (first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes > b.limit {
		b.skipped++
		return false
	}
	received := m.Received
	if received == 0 {
		received = time.Now().UnixMilli()
	}
	b.messages = append(b.messages, engine.Message{
		Topic: m.Topic, Payload: bytes.Clone(m.Payload), From: m.From, Received: received, Sequence: m.Sequence,
		Properties: m.Properties.Clone(), Retain: m.Retain, Replayed: m.Replayed, Expires: m.Expires,
	})
	b.bytes += sizeOf(m)
	first = b.latest == 0
	b.latest = received
	return first
}

// waiting returns the messages, oldest first. They are valid until they are released.
func (b *buffer) waiting() []engine.Message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.messages
}

// release removes the n oldest messages.
func (b *buffer) release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range n {
		b.bytes -= sizeOf(&b.messages[i])
	}
	clear(b.messages[:n])
	b.messages = b.messages[n:]
	b.inOrder = max(b.inOrder-n, 0)
}

// postpone is release for messages that are not saved until endPostponed.
func (b *buffer) postpone(n int) {
	b.mu.Lock()
	if n > 0 && b.postponed == 0 {
		b.postponed = b.messages[0].Received
	}
	b.mu.Unlock()
	b.release(n)
}

func (b *buffer) endPostponed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.postponed = 0
}

func (b *buffer) skip(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.skipped += n
}

func (b *buffer) takeSkipped() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.skipped
	b.skipped = 0
	return n
}

// unsavedSince returns the time before which every message has been handled, or the zero
// time if all have been handled and none has arrived recently.
func (b *buffer) unsavedSince(now time.Time) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.postponed != 0 {
		return time.UnixMilli(b.postponed)
	}
	if len(b.messages) > 0 {
		return time.UnixMilli(b.messages[0].Received)
	}
	if now.Sub(time.UnixMilli(b.latest)) > quietAfter {
		b.latest = 0
		return time.Time{}
	}
	return time.UnixMilli(b.latest)
}

// lastReceived returns when the last message was received, unless none has come lately.
func (b *buffer) lastReceived() (at time.Time, lately bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.UnixMilli(b.latest), b.latest != 0
}
