package route

import (
	"context"
	"sync"
	"time"
)

// rightsTTL is how long a route caches its owner's rights while no change is audited. Reading them costs
// more than a small batch. Rights that expire without a change therefore last this much longer.
const rightsTTL = 500 * time.Millisecond

// A rightsCache has the last rights of one route's owner.
type rightsCache struct {
	changes func() uint64 // grows with every audited change, before that is confirmed
	read    func(context.Context) (*rights, error)

	mu     sync.Mutex // guards cached
	cached cachedRights
}

type cachedRights struct {
	rights  *rights // nil: there are none
	changes uint64  // before they were read
	at      time.Time
}

func (s *Service) newRightsCache(r *record, p *plan) *rightsCache {
	read := func(ctx context.Context) (*rights, error) { return s.ownerRights(ctx, r, p) }
	return &rightsCache{changes: s.audited.Load, read: read}
}

// get is Service.ownerRights with a cache. A refusal is not cached.
func (c *rightsCache) get(ctx context.Context) (*rights, error) {
	c.mu.Lock()
	last := c.cached
	c.mu.Unlock()
	next := cachedRights{changes: c.changes(), at: time.Now()}
	if last.rights != nil && last.changes == next.changes && next.at.Sub(last.at) < rightsTTL {
		return last.rights, nil
	}
	var err error
	next.rights, err = c.read(ctx)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cached = next
	return next.rights, nil
}
