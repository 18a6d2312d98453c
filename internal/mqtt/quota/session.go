package quota

import (
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/duration"
)

// Chosen reports whether an organisation sets the limit itself, in either direction. The
// others protect the server, and only its operator may raise them.
func (l Limit) Chosen() bool { return l == ClientQueueFull || l == ClientSessionExpiry }

// SessionExpiry returns ClientSessionExpiry as a duration.
func (s *Limits) SessionExpiry() time.Duration {
	return time.Duration(s.Get(ClientSessionExpiry)) * time.Second
}

// CapSessionExpiry returns s with a ClientSessionExpiry of at most longest, which is also
// its value if it is not set. It is rounded up to whole seconds.
func (s Limits) CapSessionExpiry(longest time.Duration) Limits {
	seconds := int64((longest + time.Second - 1) / time.Second)
	if set := s.Get(ClientSessionExpiry); set != 0 {
		seconds = min(seconds, set)
	}
	return s.With(ClientSessionExpiry, seconds)
}

// ParsePeriod reads a duration that is a whole number of seconds, from one second to ten years.
func ParsePeriod(text string) (time.Duration, error) {
	period, err := duration.Parse(text)
	_, most := ClientSessionExpiry.Range()
	if err != nil || period < time.Second || period > time.Duration(most)*time.Second || period%time.Second != 0 {
		return 0, fmt.Errorf("%.40q is not a period from 1s to 3650d; write it as 7d, 12h or 90s", text)
	}
	return period, nil
}
