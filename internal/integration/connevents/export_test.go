package connevents

import "time"

// RetryAfter sets the pause after which a start is tried again.
func (s *Service) RetryAfter(d time.Duration) { s.retry = d }

// Waiting returns how many events wait to be told.
func (s *Service) Waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting)
}
