// Package background runs the recurring work of services.
//
// A job runs when it is due or woken. Its runs never overlap, and none starts after its context has ended.
// A job that only the leader may do is given the context that ends with the leadership.
// Every job reports to the health.Tracker of its context.
// The runner stores nothing: each run finds its work in the service's own state.
package background

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

// minRetry is the least time after which a failed job is due, so that overdue work cannot cause a busy loop.
const minRetry = 50 * time.Millisecond

// A Job is recurring work and its schedule. AtStart, Every, Next and Wake may be combined; each causes runs.
type Job struct {
	// Do is one run. It must return soon after its context ends.
	Do func(context.Context) error

	// AtStart makes the first run begin at once.
	AtStart bool
	// Every is a fixed rate, which other runs do not shift. One run makes up for all that were missed.
	Every time.Duration
	// Next returns the time from the end of a run until the next is due.
	// Without AtStart, it is first called with the zero Result.
	Next func(Result) time.Duration
	// Wake causes a run for each value, also during a back-off. It is usually a Signal, and must not be closed.
	Wake <-chan struct{}

	// Retry, if set, takes the place of Every and Next after a failure. A success resets it.
	Retry sleep.Backoff
	// Rest returns a pause after a run that not even Wake shortens. It bounds the job's share of the time.
	Rest func(Result) time.Duration

	// Failure is the log message for an error of Do.
	Failure string
	// Warn logs it as a warning, for failures on which nobody has to act.
	Warn bool
	// Waits says that Do also waits for work or for clients, so that a long run is no sign of trouble.
	Waits bool
}

// A Result describes a finished run.
type Result struct {
	Took time.Duration
	Err  error
}

// After returns a Job.Next that always waits for d.
func After(d time.Duration) func(Result) time.Duration {
	return func(Result) time.Duration { return d }
}

// Aligned returns a Job.Next that waits for the next multiple of period. Jobs whose periods are
// multiples of each other then run at the same moments, and can share a commit.
func Aligned(period time.Duration) func(Result) time.Duration {
	return func(Result) time.Duration { return sleep.Aligned(period) }
}

// RetryAfter returns a Job.Retry that always waits for d.
func RetryAfter(d time.Duration) sleep.Backoff { return sleep.Backoff{Min: d, Max: d} }

// Run runs the jobs until ctx ends, and returns when none runs any more; a final flush belongs after it.
// The jobs of one call take turns, so their Do functions may share state.
func Run(ctx context.Context, log *slog.Logger, jobs ...Job) {
	turn := make(chan struct{}, 1)
	var running sync.WaitGroup
	for _, job := range jobs {
		r := &runner{Job: job, log: log, turn: turn}
		running.Go(func() { r.loop(ctx) })
	}
	running.Wait()
}

// Every is Run for work at a fixed rate that handles its own errors. The first run is after one interval.
func Every(ctx context.Context, interval time.Duration, do func()) {
	Run(ctx, nil, Job{Every: interval, Do: func(context.Context) error {
		do()
		return nil
	}})
}

// UntilDone runs a job at once, and again as its Retry says, until it succeeds. It reports false if ctx ended first.
func UntilDone(ctx context.Context, log *slog.Logger, job Job) bool {
	r := &runner{Job: job, log: log, turn: make(chan struct{}, 1)}
	ctx = r.startReporting(ctx)
	defer r.health.Stop()
	for r.run(ctx).Err != nil {
		if !sleep.For(ctx, max(r.Retry.Next(), minRetry)) {
			return false
		}
	}
	return true
}

// A runner is the state of one job. It belongs to one goroutine.
type runner struct {
	Job
	log      *slog.Logger
	turn     chan struct{} // full during a run of any job of the same call
	health   *health.Loop
	failures int // runs since the last success
}

func (r *runner) loop(ctx context.Context) {
	ctx = r.startReporting(ctx)
	defer r.health.Stop()
	ticks := time.Tick(r.Every) // nil without a rate
	var last Result
	if r.AtStart {
		last = r.run(ctx)
	}
	for r.wait(ctx, ticks, last) {
		last = r.run(ctx)
	}
}

// wait returns when the run after last may begin. It reports false if ctx has ended.
func (r *runner) wait(ctx context.Context, ticks <-chan time.Time, last Result) bool {
	var due <-chan time.Time
	switch {
	case last.Err != nil && r.Retry.Max > 0:
		due = time.After(max(r.Retry.Next(), minRetry))
		ticks = nil
	case last.Err != nil && r.Next != nil:
		due = time.After(max(r.Next(last), minRetry))
	case r.Next != nil:
		due = time.After(r.Next(last))
	}
	if r.Rest != nil {
		sleep.For(ctx, r.Rest(last))
	}
	select {
	case <-ctx.Done():
	case <-r.Wake:
	case <-ticks:
	case <-due:
	}
	return ctx.Err() == nil
}

// run waits for the job's turn, and calls Do unless ctx has ended by then.
func (r *runner) run(ctx context.Context) Result {
	r.turn <- struct{}{}
	defer func() { <-r.turn }()
	if err := ctx.Err(); err != nil {
		return Result{Err: err}
	}
	began := time.Now()
	err := r.health.Round(func() error { return r.Do(ctx) })
	switch {
	case ctx.Err() != nil: // stopping is not a failure
	case err != nil:
		r.reportFailure(ctx, err)
	default:
		r.Retry.Reset()
		r.reportSuccess(ctx)
	}
	return Result{Took: time.Since(began), Err: err}
}
