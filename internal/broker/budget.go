package broker

import (
	"bytes"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// defaultOutboundBytes is the default of Config.OutboundBytes.
const defaultOutboundBytes = 128 << 20

// An outboundBudget accounts for the messages that a broker keeps in memory for clients that have not
// taken them yet. All clients share it, so one that is reading can fall far behind in a burst.
//
// A message is stored once, however many clients of its organisation wait for it. A charge is never
// refused. Instead, the code that made the charge calls reclaim, which frees memory from the clients
// that are stalled or hold the most.
//
// Lock order: reclaiming, then a connection's out.mu, then mu.
type outboundBudget struct {
	limit        int64
	used         atomic.Int64 // changed only under mu
	largeBuffers atomic.Int64 // connections that may fill a large buffer; see mayBeLarge
	seed         maphash.Seed

	reclaiming sync.Mutex // one reclaim runs at a time

	mu       sync.Mutex // guards the fields below, sharedMessage.refs and tenant.outboundBytes
	messages map[uint64]*sharedMessage
	holders  map[*conn]struct{} // connections that may have something charged
}

func newOutboundBudget(limit int64) *outboundBudget {
	return &outboundBudget{limit: limit, seed: maphash.MakeSeed(), messages: map[uint64]*sharedMessage{}, holders: map[*conn]struct{}{}}
}

// A sharedMessage is an immutable copy of a message. It stays valid after it is released.
type sharedMessage struct {
	engine.Message
	key  uint64 // in outboundBudget.messages
	refs int
}

// What the budget charges beyond the bytes of topics, properties and payloads.
const (
	messageOverhead   = 256 // a sharedMessage and its place in the map
	referenceOverhead = 64  // an element of a list that grows by appending
)

// contentSize returns the bytes of a message's topic, properties and payload.
func contentSize(m *engine.Message) int {
	return len(m.Topic.String()) + len(m.Properties) + len(m.Payload)
}

// keyOf hashes a message. A collision costs only a second copy.
func (b *outboundBudget) keyOf(m *engine.Message) uint64 {
	var h maphash.Hash
	h.SetSeed(b.seed)
	h.WriteString(string(m.Org))
	h.WriteString(m.Topic.String())
	maphash.WriteComparable(&h, m.Sequence)
	h.Write(m.Payload)
	return h.Sum64()
}

func sameMessage(a, b *engine.Message) bool {
	return a.Org == b.Org && a.Topic == b.Topic && a.From == b.From && a.QoS == b.QoS && a.Retain == b.Retain &&
		a.Partition == b.Partition && a.Expires.Equal(b.Expires) && a.Received == b.Received && a.Sequence == b.Sequence &&
		bytes.Equal(a.Properties, b.Properties) && bytes.Equal(a.Payload, b.Payload)
}

// share returns a copy of m for a client of t, and charges it and extra bytes. The caller must
// release it with the same extra.
func (b *outboundBudget) share(t *tenant, m *engine.Message, extra int) *sharedMessage {
	key := b.keyOf(m)
	b.mu.Lock()
	s := b.messages[key]
	b.mu.Unlock()
	if s == nil || !sameMessage(&s.Message, m) { // large payloads are compared and copied outside the lock
		s = &sharedMessage{Message: *m, key: key}
		s.Payload, s.Properties = bytes.Clone(m.Payload), m.Properties.Clone()
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if rival := b.messages[key]; s.refs == 0 && rival != nil && sameMessage(&rival.Message, m) {
		s = rival // another client has made its copy in the meantime
	}
	cost := referenceOverhead + extra
	if s.refs == 0 {
		b.messages[key] = s
		cost += messageOverhead + contentSize(&s.Message)
	}
	s.refs++
	b.chargeLocked(t, cost)
	return s
}

// release undoes one call of share.
func (b *outboundBudget) release(t *tenant, s *sharedMessage, extra int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	cost := referenceOverhead + extra
	s.refs--
	if s.refs == 0 {
		if b.messages[s.key] == s {
			delete(b.messages, s.key)
		}
		cost += messageOverhead + contentSize(&s.Message)
	}
	b.chargeLocked(t, -cost)
}

func (b *outboundBudget) chargeLocked(t *tenant, n int) {
	b.used.Add(int64(n))
	t.outboundBytes += int64(n)
}

// setHolder adds a connection to those that reclaim considers, or removes it.
func (b *outboundBudget) setHolder(c *conn, holds bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if holds {
		b.holders[c] = struct{}{}
	} else {
		delete(b.holders, c)
	}
}

// takeLargeBuffer reports whether one more connection may fill a large buffer. Together, these
// buffers are limited to a quarter of the budget's size, and are not charged to the budget.
func (b *outboundBudget) takeLargeBuffer() bool {
	for {
		taken := b.largeBuffers.Load()
		if taken >= b.limit/4/largeBufferLimit {
			return false
		}
		if b.largeBuffers.CompareAndSwap(taken, taken+1) {
			return true
		}
	}
}
