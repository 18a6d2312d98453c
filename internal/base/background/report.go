package background

import (
	"context"
	"log/slog"

	"github.com/keepmq/keepmq/internal/base/health"
)

// startReporting returns the context for the job's runs.
func (r *runner) startReporting(ctx context.Context) context.Context {
	options := health.LoopOptions{Harmless: r.Warn}
	if r.Waits {
		options.Stall = -1
	}
	ctx, r.health = health.StartLoop(ctx, options)
	return ctx
}

// reportFailure logs every failure. Package loglimit folds the repeats.
func (r *runner) reportFailure(ctx context.Context, err error) {
	r.failures++
	level := slog.LevelError
	if r.Warn {
		level = slog.LevelWarn
	}
	r.log.Log(ctx, level, r.Failure, "err", err)
}

func (r *runner) reportSuccess(ctx context.Context) {
	if r.failures > 0 {
		r.log.InfoContext(ctx, "a background job works again", "after", r.Failure, "failures", r.failures)
	}
	r.failures = 0
}
