package health

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func wantState(t *testing.T, tracker *Tracker, state State, since time.Time) {
	t.Helper()
	all := tracker.Reports()
	if len(all) != 1 || all[0].State != state || !all[0].Since.Equal(since) {
		t.Fatalf("%+v, want one part that is %s since %v", all, state, since)
	}
}

func TestLongWaitIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		began := time.Now()
		tracker.Set("database", Status{State: Waiting, Reason: "one"})
		time.Sleep(MaxWait - time.Second)
		tracker.Set("database", Status{State: Waiting, Reason: "another"})
		wantState(t, &tracker, Waiting, began)
		time.Sleep(time.Second)
		wantState(t, &tracker, Failed, began)
		tracker.Set("database", Status{State: Working})
		wantState(t, &tracker, Working, time.Now())
	})
}

func TestLoopFailsOnlyIfItsErrorsLast(t *testing.T) {
	for name, c := range map[string]struct {
		options LoopOptions
		rounds  int
		pause   time.Duration
		want    State
	}{
		"a burst":        {LoopOptions{}, 50, time.Second, Waiting},
		"one rare round": {LoopOptions{}, 1, time.Hour, Waiting},
		"lasting":        {LoopOptions{}, 3, 20 * time.Second, Failed},
		"harmless":       {LoopOptions{Harmless: true}, 10, time.Hour, Waiting},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var tracker Tracker
				ctx := Named(NewContext(t.Context(), &tracker), "rollouts")
				_, loop := StartLoop(ctx, c.options)
				_, sibling := StartLoop(ctx, c.options)
				sibling.End(nil)
				began := time.Now()
				for range c.rounds {
					loop.End(errors.New("broken"))
					time.Sleep(c.pause)
				}
				wantState(t, &tracker, c.want, began)
				sibling.Stop()
				loop.End(nil)
				wantState(t, &tracker, Working, time.Now())
			})
		})
	}
}

func TestLoopWithWorkMustMakeProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		began := time.Now()
		ctx, loop := StartLoop(NewContext(t.Context(), &tracker), LoopOptions{Stall: time.Minute})
		time.Sleep(time.Hour) // idle
		loop.Begin()
		for range 10 {
			time.Sleep(50 * time.Second)
			wantState(t, &tracker, Working, began)
			Progress(ctx)
		}
		stuck := time.Now()
		time.Sleep(time.Minute)
		wantState(t, &tracker, Failed, stuck)
		loop.Stop()
		if left := tracker.Reports(); len(left) > 0 {
			t.Errorf("a stopped loop still reports: %+v", left)
		}
	})
}

func TestLoopWithoutTracker(t *testing.T) {
	ctx, loop := StartLoop(t.Context(), LoopOptions{})
	defer loop.Stop()
	Progress(ctx)
	if err := loop.Round(func() error { return context.Canceled }); !errors.Is(err, context.Canceled) {
		t.Errorf("the round returns %v", err)
	}
}
