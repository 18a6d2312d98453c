// Package ratelimit limits how often something happens, with a token bucket for each key.
package ratelimit

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// FewKeys is how many buckets a Limiter holds before it first drops those that are full.
const FewKeys = 1 << 14

// A Bucket names a token bucket, which holds Burst tokens and gains one in each Every.
type Bucket[K comparable] struct {
	Key   K
	Every time.Duration
	Burst int
}

// A Limiter keeps the buckets that are not full. Evicting one would give tokens away, so if
// strangers choose the keys, hash them into FewKeys values. The caller supplies the clock.
// The zero Limiter is ready, and safe for concurrent use.
type Limiter[K comparable] struct {
	mu      sync.Mutex // guards the fields below
	buckets map[K]*state
	kept    int // buckets after the last pruning
}

type state struct {
	tokens *rate.Limiter
	now    time.Time // the latest; rate.Limiter would count time twice after an earlier one
}

// Take takes a token from each of the buckets, or takes none and returns how long to wait.
func (l *Limiter[K]) Take(now time.Time, buckets ...Bucket[K]) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.buckets) > max(2*l.kept, FewKeys) {
		maps.DeleteFunc(l.buckets, func(_ K, s *state) bool { return s.tokens.TokensAt(now) >= float64(s.tokens.Burst()) })
		l.kept = len(l.buckets)
	}
	for _, b := range buckets {
		s := l.refill(b, now)
		wait = max(wait, time.Duration((1-s.tokens.TokensAt(s.now))*float64(b.Every)))
	}
	if wait > 0 {
		return wait
	}
	for _, b := range buckets {
		s := l.refill(b, now)
		s.tokens.ReserveN(s.now, 1)
	}
	return 0
}

// Return gives a token back to each of the buckets.
func (l *Limiter[K]) Return(now time.Time, buckets ...Bucket[K]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range buckets {
		s := l.refill(b, now)
		s.tokens.ReserveN(s.now, -1)
	}
}

// Tokens returns how many tokens b has.
func (l *Limiter[K]) Tokens(now time.Time, b Bucket[K]) float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.refill(b, now)
	return s.tokens.TokensAt(s.now)
}

// refill returns the state of b at now. l.mu is held.
func (l *Limiter[K]) refill(b Bucket[K], now time.Time) *state {
	if l.buckets == nil {
		l.buckets = map[K]*state{}
	}
	s := l.buckets[b.Key]
	if s == nil {
		s = &state{tokens: rate.NewLimiter(rate.Every(b.Every), b.Burst), now: now}
		l.buckets[b.Key] = s
	}
	// If the clock was set far back, callers must not have to wait until it catches up.
	if now.After(s.now) || s.now.Sub(now) > 5*time.Minute {
		s.now = now
	}
	s.tokens.SetLimitAt(s.now, rate.Every(b.Every))
	s.tokens.SetBurstAt(s.now, b.Burst)
	return s
}
