package nameset

import (
	"context"
	"sync"
	"sync/atomic"
)

// A Source reads a set from where it is stored.
type Source interface {
	// Next returns some more of the names, and the cursor for the rest. The first and the last cursor are "".
	Next(ctx context.Context, cursor string) (names []string, next string, err error)
	// Among returns those of the names that are in the set.
	Among(ctx context.Context, names []string) ([]string, error)
}

// maxStale limits the changed names that wait to be read. Beyond it, the whole set is read again.
const maxStale = 50_000

// A Cache keeps a stored set in memory. It is read once, and afterwards only the names that are marked as stale.
// It is safe for concurrent use.
type Cache struct {
	source Source
	size   atomic.Int64 // of set

	turn   chan struct{} // has a token during a read, and guards the next three fields
	set    Set
	cursor string
	loaded bool

	mu       sync.Mutex // guards the fields below
	stale    []string
	overflow bool // too many were stale
}

// NewCache returns a Cache that has read nothing yet.
func NewCache(source Source) *Cache { return &Cache{source: source, turn: make(chan struct{}, 1)} }

// Len returns how many names the cache holds.
func (c *Cache) Len() int64 { return c.size.Load() }

// MarkStale says that some names may have entered or left the stored set. It does not block.
func (c *Cache) MarkStale(names ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.overflow || len(c.stale)+len(names) > maxStale {
		c.stale, c.overflow = nil, true
		return
	}
	c.stale = append(c.stale, names...)
}

func (c *Cache) takeStale() (names []string, overflow bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	names, overflow = c.stale, c.overflow
	c.stale, c.overflow = nil, false
	return names, overflow
}

// Get returns the set with every change that was marked before the call. If ctx ends, the next call goes on from there.
func (c *Cache) Get(ctx context.Context) (Set, error) {
	select {
	case c.turn <- struct{}{}:
		defer func() {
			c.size.Store(int64(c.set.Len()))
			<-c.turn
		}()
	case <-ctx.Done():
		return Set{}, ctx.Err()
	}
	stale, overflow := c.takeStale()
	if overflow {
		c.set, c.cursor, c.loaded = Set{}, "", false
	}
	if len(stale) > 0 {
		present, err := c.source.Among(ctx, stale)
		if err != nil {
			c.MarkStale(stale...)
			return Set{}, err
		}
		c.set = c.set.With(present, stale)
	}
	for !c.loaded {
		names, next, err := c.source.Next(ctx, c.cursor)
		if err != nil {
			return Set{}, err
		}
		c.set = c.set.With(names, nil)
		c.cursor, c.loaded = next, next == ""
	}
	return c.set, nil
}
