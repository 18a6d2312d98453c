package access

import (
	"context"
	"sync"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A lock has all connected clients of an organisation checked again, and a second is enough for that only if their
// accounts are cached. In a cluster they may not be, because a replica or an earlier leader has admitted them.

// preloads are the accounts that wait to be cached.
type preloads struct {
	wake background.Signal

	mu      sync.Mutex // guards waiting
	waiting []auth.Principal
}

// Preload has RunPreloads cache the account of a connected client. It does not block.
func (r *Guard) Preload(p auth.Principal) {
	switch p.Kind {
	case auth.Device, auth.Gateway, auth.Application, auth.User:
	default:
		return
	}
	if a, _ := r.known.get(p); a != nil {
		return
	}
	r.preloads.mu.Lock()
	defer r.preloads.mu.Unlock()
	if len(r.preloads.waiting) < cacheSize {
		r.preloads.waiting = append(r.preloads.waiting, p)
		r.preloads.wake.Notify()
	}
}

// RunPreloads reads one account after the other, until ctx ends.
func (r *Guard) RunPreloads(ctx context.Context) {
	for {
		select {
		case <-r.preloads.wake:
		case <-ctx.Done():
			return
		}
		for _, p := range r.preloads.take() {
			if ctx.Err() != nil {
				return
			}
			_, _ = r.Account(ctx, p, func(*Account) bool { return true }) // after a failure, the check reads it
		}
	}
}

func (q *preloads) take() []auth.Principal {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.waiting
	q.waiting = nil
	return all
}
