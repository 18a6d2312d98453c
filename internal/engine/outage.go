package engine

import (
	"errors"
	"time"
)

// RetryAfter is how long to wait before asking an unavailable engine again.
const RetryAfter = 500 * time.Millisecond

// InDoubt reports whether an operation that failed with err may have been committed
// anyway, or may still be. Such an error must not be passed on as a refusal.
func InDoubt(err error) bool { return errors.Is(err, ErrFailed) || errors.Is(err, ErrClosed) }

// A Skipper is a Sink that wants to know how many QoS 0 messages were dropped on the
// way from an engine in another process.
type Skipper interface {
	Skipped(n int)
}
