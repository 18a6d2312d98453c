package iam

import (
	"sync"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// orgCacheSize is of how many organisations something is remembered.
const orgCacheSize = 10_000

// An OrgCache remembers one thing of each organisation, such as its locks. It is
// apart from the accounts, so that a change of it costs nobody the account that is
// remembered of them.
type OrgCache[T any] struct {
	mu         sync.RWMutex // guards the fields below
	of         map[auth.OrgID]*T
	generation uint64 // counts what was forgotten
}

// Get returns what is cached for org, or nil, and the generation to pass to Put.
func (c *OrgCache[T]) Get(org auth.OrgID) (*T, uint64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.of[org], c.generation
}

// Put caches t, unless the cache was cleared since Get returned generation.
func (c *OrgCache[T]) Put(org auth.OrgID, t *T, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation != generation {
		return
	}
	if c.of == nil {
		c.of = map[auth.OrgID]*T{}
	}
	if len(c.of) >= orgCacheSize {
		for org := range c.of { // any one
			delete(c.of, org)
			break
		}
	}
	c.of[org] = t
}

// Clear empties the cache.
func (c *OrgCache[T]) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation++
	c.of = nil
}
