package engine

import (
	"context"
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// RetryAfter is how long to wait before asking an unavailable engine again.
const RetryAfter = 500 * time.Millisecond

// InDoubt reports whether an operation that failed with err may have been committed
// anyway, or may still be. Such an error must not be passed on as a refusal.
func InDoubt(err error) bool { return errors.Is(err, ErrFailed) || errors.Is(err, ErrClosed) }

// Away reports whether err is of the kind that a failover causes, so that it is worth
// trying again after RetryAfter.
func Away(err error) bool {
	return InDoubt(err) || errors.Is(err, ErrLost) || errors.Is(err, context.DeadlineExceeded) ||
		errs.CodeOf(err) == errs.Unavailable && !errors.Is(err, ErrDiskFull)
}

// Interrupted reports whether the reason for a lost session is a failed engine or a broken link,
// so that messages on their way to its holder may be missing. An orderly end is ErrClosed alone.
func Interrupted(why error) bool {
	return errors.Is(why, ErrFailed) || errors.Is(why, ErrClosed) && errors.Is(why, ErrLost)
}

// Grace is how long an engine may be away before that is treated as a fault.
const Grace = 10 * time.Second

// An Outage paces a loop that needs the engine. The zero Outage is ready for use by one
// goroutine.
type Outage struct {
	retry <-chan time.Time
	quiet time.Time // since when failures have gone unreported
}

// Note takes the result of an attempt and reports whether to log it. An engine that is
// away is reported only once per Grace, so a failover logs nothing.
func (o *Outage) Note(err error) (report bool) {
	if !Away(err) {
		*o = Outage{}
		return err != nil
	}
	if report = o.retry != nil && time.Since(o.quiet) >= Grace; report || o.retry == nil {
		o.quiet = time.Now()
	}
	o.retry = time.After(RetryAfter)
	return report
}

// Retry fires when the next attempt is due. It is nil unless the engine was away.
func (o *Outage) Retry() <-chan time.Time { return o.retry }

// A Skipper is a Sink that wants to know how many QoS 0 messages were dropped on the
// way from an engine in another process.
type Skipper interface {
	Skipped(n int)
}
