package background

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

const ms = time.Millisecond

var (
	errBroken = errors.New("broken")
	discard   = slog.New(slog.DiscardHandler)
	doubling  = sleep.Backoff{Min: 100 * ms, Max: 400 * ms}
)

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestSchedule(t *testing.T) {
	for name, c := range map[string]struct {
		job   Job
		runs  string          // by run: f fails, s takes 450 ms; any other succeeds at once
		wakes []int           // in milliseconds, like want
		want  []time.Duration // when the runs of the first second begin
	}{
		"fixed rate":                   {Job{Every: 400 * ms}, "", nil, []time.Duration{400, 800}},
		"slow runs cause no drift":     {Job{AtStart: true, Every: 600 * ms}, "s", nil, []time.Duration{0, 600}},
		"missed runs cause no burst":   {Job{AtStart: true, Every: 200 * ms}, "s", nil, []time.Duration{0, 450, 600, 800}},
		"next counts from the end":     {Job{Next: After(200 * ms)}, "s", nil, []time.Duration{200, 850}},
		"wakes during a run cause one": {Job{AtStart: true}, "s", []int{10, 20, 30}, []time.Duration{0, 450}},
		"wakes do not shift the rate":  {Job{Every: 600 * ms}, "", []int{500}, []time.Duration{500, 600}},
		"a failure keeps the rate":     {Job{Every: 400 * ms}, "f", nil, []time.Duration{400, 800}},
		"back-off replaces the rate":   {Job{Every: 10 * ms, Retry: doubling}, "ffff", nil, []time.Duration{10, 110, 310, 710}},
		"success resets the back-off": {
			Job{AtStart: true, Retry: doubling}, "ff.f", []int{500}, []time.Duration{0, 100, 300, 500, 600},
		},
		"a wake ends the back-off": {
			Job{AtStart: true, Retry: RetryAfter(time.Hour)}, "f", []int{5}, []time.Duration{0, 5},
		},
		"overdue failures do not spin": {
			Job{Next: After(-time.Hour)}, "ffss", nil, []time.Duration{0, 50, 100, 550},
		},
		"a wake waits for the rest": {
			Job{AtStart: true, Rest: func(r Result) time.Duration { return r.Took }}, "s", []int{500}, []time.Duration{0, 900},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, wake := time.Now(), NewSignal()
				for _, at := range c.wakes {
					time.AfterFunc(time.Duration(at)*ms, wake.Notify)
				}
				var got []time.Duration
				c.job.Wake = wake
				c.job.Do = func(context.Context) error {
					kind := (c.runs + ".")[min(len(got), len(c.runs))]
					got = append(got, time.Since(began)/ms)
					switch kind {
					case 'f':
						return errBroken
					case 's':
						time.Sleep(450 * ms)
					}
					return nil
				}
				Run(within(t, 999*ms), discard, c.job)
				if !slices.Equal(got, c.want) {
					t.Errorf("runs began at %d, want %d", got, c.want)
				}
			})
		})
	}
}

func TestBackoffDoesNotOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, runs := time.Now(), 0
		job := Job{Retry: doubling, Do: func(context.Context) error {
			if runs++; runs == 1003 {
				return nil
			}
			return errBroken
		}}
		done := UntilDone(t.Context(), discard, job)
		if took := time.Since(began); !done || took != 300*ms+1000*doubling.Max {
			t.Errorf("done: %v, after %v", done, took)
		}
		if UntilDone(within(t, time.Second), discard, job) {
			t.Error("a job that never succeeded is done")
		}
	})
}

// When the leadership ends, a tick, a wake and another job are all ready. None may cause a run.
func TestNoRunAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 100 { // select chooses at random
			var log strings.Builder
			wake, begun, finished := NewSignal(), 0, 0
			job := Job{AtStart: true, Every: ms, Wake: wake, Do: func(ctx context.Context) error {
				begun++
				wake.Notify()
				<-ctx.Done()
				time.Sleep(ms)
				finished++
				return ctx.Err()
			}}
			Run(within(t, 10*ms), slog.New(slog.NewTextHandler(&log, nil)), job, job)
			if begun != 1 || finished != 1 || log.Len() > 0 {
				t.Fatalf("%d runs began and %d finished; log: %s", begun, finished, &log)
			}
		}
	})
}

func TestBusyJobDoesNotStarveAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		working, runs := false, 0
		busy := Job{Next: After(0), Do: func(context.Context) error {
			working = true
			time.Sleep(7 * ms)
			working = false
			return nil
		}}
		Run(within(t, 350*ms), discard, busy, Job{Every: 100 * ms, Do: func(context.Context) error {
			if !working {
				runs++
			}
			return nil
		}})
		if runs != 3 {
			t.Errorf("%d runs had their turn, want 3", runs)
		}
	})
}

func TestReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := errors.New("other")
		results := []error{nil, errBroken, errBroken, errBroken, other, nil, nil, other}
		var log strings.Builder
		job := Job{Every: time.Second, Failure: "stuck", Do: func(context.Context) error {
			err := results[0]
			results = results[1:]
			return err
		}}
		Run(within(t, 8*time.Second+ms), slog.New(slog.NewTextHandler(&log, nil)), job)
		var got []string
		for line := range strings.Lines(log.String()) {
			_, text, _ := strings.Cut(strings.TrimSpace(line), " level=")
			got = append(got, text)
		}
		want := []string{
			"ERROR msg=stuck err=broken", "ERROR msg=stuck err=broken", "ERROR msg=stuck err=broken", "ERROR msg=stuck err=other",
			`INFO msg="a background job works again" after=stuck failures=4`, "ERROR msg=stuck err=other",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestJobsReportTheirHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker health.Tracker
		ctx := health.NewContext(within(t, time.Hour), &tracker)
		fail := func(context.Context) error { return errBroken }
		hang := func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		}
		for part, job := range map[string]Job{
			"failing":  {Do: fail, Every: time.Minute},
			"harmless": {Do: fail, Every: time.Minute, Warn: true},
			"stuck":    {Do: hang, AtStart: true},
			"waiting":  {Do: hang, AtStart: true, Waits: true},
		} {
			go Run(health.Named(ctx, part), slog.New(slog.DiscardHandler), job)
		}
		time.Sleep(health.DefaultStall)
		trouble := tracker.Trouble()
		if len(trouble) != 2 || trouble[0].Part != "failing" || trouble[1].Part != "stuck" {
			t.Errorf("the trouble is %+v", trouble)
		}
		<-ctx.Done()
	})
}
