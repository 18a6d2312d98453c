package health

import (
	"cmp"
	"context"
	"time"
)

const (
	// DefaultStall is how long a round of a loop may make no progress, unless its LoopOptions say otherwise.
	DefaultStall = 15 * time.Minute

	// A loop has failed when this many rounds in a row have failed, over at least failingFor.
	failingRounds = 3
	failingFor    = time.Minute
)

type (
	trackerKey struct{}
	partKey    struct{}
	loopKey    struct{}
)

// NewContext returns a context whose loops report to t.
func NewContext(ctx context.Context, t *Tracker) context.Context {
	return context.WithValue(ctx, trackerKey{}, t)
}

// Named returns a context whose loops belong to the part with that name.
func Named(ctx context.Context, part string) context.Context {
	return context.WithValue(ctx, partKey{}, part)
}

// LoopOptions say when a Loop counts as failed.
type LoopOptions struct {
	// Stall is how long a round may make no progress. 0 is DefaultStall, and less than 0 is no limit.
	Stall time.Duration
	// Harmless means that nobody has to act on the loop's errors, so they make it Waiting and not Failed.
	Harmless bool
}

// A Loop reports for recurring work. It is waiting after a round has failed, and has failed if that lasts,
// or if a round makes no progress. A nil Loop reports nothing.
type Loop struct {
	tracker *Tracker
	part    string
	options LoopOptions

	// Guarded by tracker.mu.
	busy     bool
	progress time.Time // the start of the round, or its latest progress
	since    time.Time // the time of the first failure in a row or, if there is none, since when the loop has worked
	failures int       // rounds in a row
	cause    string
}

// StartLoop adds a loop to the part that ctx names. Its rounds must use the context that is returned, and it must be stopped.
// If ctx has no Tracker, the Loop is nil.
func StartLoop(ctx context.Context, o LoopOptions) (context.Context, *Loop) {
	t, tracked := ctx.Value(trackerKey{}).(*Tracker)
	if !tracked {
		return ctx, nil
	}
	part, _ := ctx.Value(partKey{}).(string)
	o.Stall = cmp.Or(o.Stall, DefaultStall)
	l := &Loop{tracker: t, part: cmp.Or(part, "background work"), options: o, since: time.Now()}
	l.change(func() {
		if t.loops == nil {
			t.loops = map[*Loop]bool{}
		}
		t.loops[l] = true
	})
	return context.WithValue(ctx, loopKey{}, l), l
}

func (l *Loop) change(fn func()) {
	if l == nil {
		return
	}
	l.tracker.mu.Lock()
	defer l.tracker.mu.Unlock()
	fn()
}

// Stop removes the loop from its part.
func (l *Loop) Stop() { l.change(func() { delete(l.tracker.loops, l) }) }

// Begin says that the loop has work.
func (l *Loop) Begin() { l.change(func() { l.busy, l.progress = true, time.Now() }) }

// End says how a round has ended.
func (l *Loop) End(err error) {
	l.change(func() {
		l.busy = false
		wasFailing := l.failures > 0
		if wasFailing != (err != nil) {
			l.since = time.Now()
		}
		if err == nil {
			l.failures, l.cause = 0, ""
			return
		}
		l.failures++
		l.cause = err.Error()
	})
}

// Round calls do between Begin and End, and returns its error.
func (l *Loop) Round(do func() error) error {
	l.Begin()
	err := do()
	l.End(err)
	return err
}

// Progress tells the loop of ctx, if there is one, that its round has got further. The stores call it for each transaction.
func Progress(ctx context.Context) {
	l, _ := ctx.Value(loopKey{}).(*Loop)
	l.change(func() { l.progress = time.Now() })
}

// report returns the loop's status. The caller holds tracker.mu.
func (l *Loop) report(now time.Time) Report {
	r := Report{Part: l.part, Since: l.since, Status: Status{Kind: Work, State: Working}}
	if l.busy && l.options.Stall > 0 && now.Sub(l.progress) >= l.options.Stall {
		r.State, r.Since = Failed, l.progress
		r.Reason = "the work on " + l.part + " makes no progress"
		r.Remedy = "check the disk and the database, and restart the server if they are well"
		return r
	}
	if l.failures == 0 {
		return r
	}
	r.State, r.Cause = Waiting, l.cause
	r.Reason = "the work on " + l.part + " fails, and is being retried"
	r.Remedy = "remove the cause that the server's log names"
	if !l.options.Harmless && l.failures >= failingRounds && now.Sub(l.since) >= failingFor {
		r.State = Failed
	}
	return r
}
