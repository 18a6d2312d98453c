package brokerlink

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const maxHandles = 1 << 16

// handles keeps values between two calls of a front, which may never make the second.
type handles[T any] struct {
	abandon func(T) // gets each value that is not taken; may be nil

	mu     sync.Mutex // guards the fields below
	last   uint64
	held   map[uint64]handle[T]
	closed bool
}

type handle[T any] struct {
	value  T
	expiry *time.Timer
}

// put keeps v for ttl at most, and returns its number.
func (h *handles[T]) put(v T, ttl time.Duration) (uint64, error) {
	h.mu.Lock()
	if h.held == nil {
		h.held = map[uint64]handle[T]{}
	}
	h.last++
	id, refused := h.last, h.closed || len(h.held) >= maxHandles
	h.held[id] = handle[T]{v, time.AfterFunc(ttl, func() { h.drop(id) })}
	h.mu.Unlock()
	if refused {
		h.drop(id)
		return 0, errs.E(errs.Unavailable, "the server is busy; try again")
	}
	return id, nil
}

func (h *handles[T]) take(id uint64) (T, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x, ok := h.held[id]
	if ok {
		x.expiry.Stop()
		delete(h.held, id)
	}
	return x.value, ok
}

func (h *handles[T]) drop(id uint64) {
	if v, ok := h.take(id); ok && h.abandon != nil {
		h.abandon(v)
	}
}

func (h *handles[T]) close() {
	h.mu.Lock()
	h.closed = true
	ids := slices.Collect(maps.Keys(h.held))
	h.mu.Unlock()
	for _, id := range ids {
		h.drop(id)
	}
}
