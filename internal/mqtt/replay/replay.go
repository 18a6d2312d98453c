// Package replay distinguishes the retained messages that a bridge resends after connecting from new messages.
//
// MQTT does not mark them: both have the retain flag. But a replay equals the message that is already
// retained, there is one for each topic, and all come in one burst, behind the bridge's backlog. So the
// first message of a topic that changes nothing is a replay, as long as the sender has not paused.
//
// A mistake counts a value once too often or too seldom. It never affects delivery.
package replay

import (
	"hash/maphash"
	"sync"
	"time"
)

// Property is the user property by which KeepMQ's own bridges mark their replays. A client asks for it in
// CONNECT, and the server agrees in CONNACK. The server then removes it from the client's messages. On a message,
// its value is either One, or a round trip time in milliseconds, which says that a burst begins.
const Property = "keepmq-replay"

// One is the value of Property on a single message that is sent again.
const One = "one"

// A pause or an age beyond these ends a burst. Two round trips are added to each pause.
const (
	// For a topic that is unchanged since the burst began. Its replay is nearly certain to come.
	maxPause = 2 * time.Second
	maxAge   = 10 * time.Minute
	// For a topic that the backlog has changed. It may as well be a new topic whose publisher repeats itself.
	maxBacklogPause = 250 * time.Millisecond
	maxBacklogAge   = time.Minute

	maxRoundTrip = time.Second
	maxTopics    = 1_000_000
)

var seed = maphash.MakeSeed()

// A Burst follows the messages that a bridge sends after it has connected. Its methods may be called from any goroutine.
type Burst struct {
	began time.Time

	mu        sync.Mutex // guards the fields below
	roundTrip time.Duration
	last      time.Time       // of the latest packet in either direction
	pause     time.Duration   // the longest so far, without round trips
	replayed  map[uint64]bool // by topic; nil once the burst is over
}

// Begin returns a Burst. If roundTrip is 0, the time until the sender is first heard stands for it.
func Begin(at time.Time, roundTrip time.Duration) *Burst {
	return &Burst{began: at, last: at, roundTrip: min(roundTrip, maxRoundTrip), replayed: map[uint64]bool{}}
}

// Heard notes a packet of the sender, and reports whether replays may still come.
func (b *Burst) Heard(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	silence := now.Sub(b.last)
	if b.roundTrip <= 0 {
		b.roundTrip = min(silence, maxRoundTrip)
	}
	b.pause = max(b.pause, silence-2*b.roundTrip)
	b.last = now
	if b.pause > maxPause || now.Sub(b.began) > maxAge {
		b.replayed = nil
	}
	return b.replayed != nil
}

// Answered notes that the receiver has finished with a packet. The time that this took is no pause of the sender.
func (b *Burst) Answered(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last = now
}

// IsReplay reports whether the latest message is a replay. That message equals its topic's retained message, which dates from stored.
func (b *Burst) IsReplay(topic string, stored time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := maphash.String(seed, topic)
	if b.replayed == nil || b.replayed[key] || len(b.replayed) >= maxTopics {
		return false
	}
	b.replayed[key] = true
	return stored.Before(b.began) || b.inBacklogLocked()
}

// InBacklog reports whether the sender has hardly paused so far, so that it may still be sending its backlog.
func (b *Burst) InBacklog() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.inBacklogLocked()
}

func (b *Burst) inBacklogLocked() bool {
	return b.pause <= maxBacklogPause && b.last.Sub(b.began) <= maxBacklogAge
}
