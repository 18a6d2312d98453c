// Package sleep pauses a goroutine for no longer than its context lasts, and paces retries.
package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

// For waits for d. It reports false if ctx ended first.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// A Backoff yields pauses that double from Min up to Max. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration
	// Jitter shortens each pause by up to half, at random, so that clients that failed
	// together do not retry together.
	Jitter bool

	last time.Duration // without jitter
}

// Next returns the next pause.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Min), b.Max)
	if b.Jitter {
		return b.last/2 + rand.N(b.last/2+1)
	}
	return b.last
}

// Wait sleeps for the next pause. It reports false if ctx ended first.
func (b *Backoff) Wait(ctx context.Context) bool { return For(ctx, b.Next()) }

// Reset makes the pauses start again at Min.
func (b *Backoff) Reset() { b.last = 0 }
