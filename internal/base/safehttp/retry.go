package safehttp

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

// maxRetryAfter caps the pause that a receiver can ask for.
const maxRetryAfter = 24 * time.Hour

// RetryAfter returns the pause that a response asks for (RFC 9110, 10.2.3), at most a
// day. It returns 0 if the header is missing, malformed or in the past.
func RetryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	at, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	return min(max(at.Sub(now), 0), maxRetryAfter)
}
