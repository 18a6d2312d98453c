package background

import (
	"context"
	"log/slog"
	"time"
)

// remindAfter is how long a job may repeat the same error before that is logged again.
const remindAfter = time.Minute

// failures are a job's failed runs since its last success.
type failures struct {
	count    int
	logged   string // the error that was logged last
	loggedAt time.Time
}

func (r *runner) reportFailure(ctx context.Context, err error) {
	f := &r.failures
	f.count++
	if err.Error() == f.logged && time.Since(f.loggedAt) < remindAfter {
		return
	}
	f.logged, f.loggedAt = err.Error(), time.Now()
	level := slog.LevelError
	if r.Warn {
		level = slog.LevelWarn
	}
	r.log.Log(ctx, level, r.Failure, "err", err)
}

func (r *runner) reportSuccess(ctx context.Context) {
	if r.failures.count > 0 {
		r.log.InfoContext(ctx, "a background job works again", "after", r.Failure, "failures", r.failures.count)
	}
	r.failures = failures{}
}
