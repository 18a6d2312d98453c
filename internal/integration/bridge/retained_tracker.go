package bridge

import (
	"context"
	"hash/maphash"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// maxTracked bounds the topics that a tracker remembers.
const maxTracked = 2_000_000

var digestSeed = maphash.MakeSeed()

func topicDigest(name string) uint64 { return maphash.String(digestSeed, name) }

func payloadDigest(payload []byte) uint64 { return maphash.Bytes(digestSeed, payload) }

// A tracker keeps a sync and the bridge's live messages from undoing each other. Topics are local ones.
type tracker struct {
	// turn is a semaphore. A sync holds it while it stores copies, so that a newer live message is stored after them.
	turn chan struct{}

	mu      sync.Mutex        // guards the fields below
	changed map[uint64]bool   // the topics on which a retained message has come in; nil: no sync runs
	echoes  map[uint64]uint64 // the payloads of copies that an outgoing route will receive, by topic
}

func newTracker() *tracker {
	return &tracker{turn: make(chan struct{}, 1), echoes: map[uint64]uint64{}}
}

// swap continues recording in next, or stops if next is nil. It returns the topics that were recorded so far.
func (t *tracker) swap(next map[uint64]bool) map[uint64]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.changed
	t.changed = next
	return before
}

// noteIncoming is called before a live retained message is stored.
func (t *tracker) noteIncoming(ctx context.Context, name string) error {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed != nil && len(t.changed) < maxTracked {
		t.changed[topicDigest(name)] = true
	}
	return nil
}

func (t *tracker) hasChanged(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed[topicDigest(name)]
}

func (t *tracker) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.changed)
}

// awaitQuiet waits until the bridge brings no further topics, or for half a minute. Messages in flight
// would otherwise be delivered twice.
func (t *tracker) awaitQuiet(ctx context.Context) {
	for range 30 {
		before := t.count()
		if !sleep.For(ctx, time.Second) || t.count() == before {
			return
		}
	}
}

// expectEcho keeps a copy from being sent back to the broker that it came from.
func (t *tracker) expectEcho(m client.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.echoes) < maxTracked {
		t.echoes[topicDigest(m.Topic)] = payloadDigest(m.Payload)
	}
}

// takeEcho reports whether m is such a copy, and forgets it.
func (t *tracker) takeEcho(m client.Message) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := topicDigest(m.Topic)
	payload, ok := t.echoes[key]
	if !ok || payload != payloadDigest(m.Payload) {
		return false
	}
	delete(t.echoes, key)
	return true
}
