package mail

import (
	"context"
	"slices"
	"sync"
)

// slots is a semaphore whose size can change. Those who wait are served in order, so that a storm of alarms starves no other e-mail.
type slots struct {
	mu      sync.Mutex // guards the fields below
	size    int
	used    int
	waiting []chan struct{} // each is closed when it is given a slot
}

func (s *slots) resize(size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size = size
	s.grant()
}

// acquire waits for a slot. Unless it fails, release must follow.
func (s *slots) acquire(ctx context.Context) error {
	granted := make(chan struct{})
	s.mu.Lock()
	s.waiting = append(s.waiting, granted)
	s.grant()
	s.mu.Unlock()
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.waiting, granted)
	if i < 0 {
		return nil // it was granted meanwhile
	}
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return ctx.Err()
}

func (s *slots) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used--
	s.grant()
}

// grant hands out the free slots. The caller holds mu.
func (s *slots) grant() {
	for s.used < s.size && len(s.waiting) > 0 {
		close(s.waiting[0])
		s.waiting = s.waiting[1:]
		s.used++
	}
}
