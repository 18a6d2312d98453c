package loginservice

import (
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/iam/loginservice/httpauth"
)

// How long a verdict is cached. Using a verdict does not extend that time.
const (
	allowedFor = 30 * time.Second
	deniedFor  = 5 * time.Second
)

// maxCacheBytes bounds the memory for the verdicts of one service.
const maxCacheBytes = 32 << 20

// An answerCache remembers the verdicts of one service under keyed hashes of their requests. It also
// lets equal requests share one call.
type answerCache struct {
	mu      sync.Mutex // guards the fields below
	entries map[string]*cachedAnswer
	bytes   int
}

// A cachedAnswer is a call that runs or has ended. Read its result after done is closed.
type cachedAnswer struct {
	done    chan struct{}
	verdict httpauth.Verdict
	err     error

	// These are guarded by the cache's mutex.
	until time.Time // zero while the call runs
	bytes int
}

func (a *cachedAnswer) expired(now time.Time) bool { return !a.until.IsZero() && !now.Before(a.until) }

// claim returns the entry for a key. If it is new, the caller must make the call and then finish it.
func (c *answerCache) claim(key string, now time.Time) (a *cachedAnswer, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a = c.entries[key]; a != nil && !a.expired(now) {
		return a, false
	}
	c.remove(key)
	if c.entries == nil {
		c.entries = map[string]*cachedAnswer{}
	}
	a = &cachedAnswer{done: make(chan struct{})}
	c.entries[key] = a
	return a, true
}

// finish passes the entry's result to the waiting logins. The result is cached unless it is an error, the cache
// is full, or the cache was cleared during the call.
func (c *answerCache) finish(key string, a *cachedAnswer, now time.Time) {
	defer close(a.done)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries[key] != a {
		return
	}
	if a.err != nil || c.bytes >= maxCacheBytes {
		c.remove(key)
		return
	}
	a.until = now.Add(deniedFor)
	if a.verdict.Allowed {
		a.until = now.Add(allowedFor)
	}
	if end := a.verdict.Expires; !end.IsZero() && end.Before(a.until) {
		a.until = end
	}
	a.bytes = sizeOf(a.verdict)
	c.bytes += a.bytes
}

// sizeOf estimates the memory of a cached verdict.
func sizeOf(v httpauth.Verdict) int {
	size := 400 + 128*len(v.Notes)
	for _, e := range v.ACL {
		size += 32 + len(e.Filter)
	}
	return size
}

// remove drops an entry, if there is one. The caller holds mu.
func (c *answerCache) remove(key string) {
	if a := c.entries[key]; a != nil {
		c.bytes -= a.bytes
		delete(c.entries, key)
	}
}

// sweep drops the entries that have expired.
func (c *answerCache) sweep(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, a := range c.entries {
		if a.expired(now) {
			c.remove(key)
		}
	}
	if len(c.entries) == 0 {
		c.entries = nil // a map never shrinks
	}
}

func (c *answerCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries, c.bytes = nil, 0
}
