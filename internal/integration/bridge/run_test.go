package bridge

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A bridge that is poked tries again before its pause is over, and not again and again.
func TestRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &run{retry: make(chan struct{}, 1)}
		rests := func(want, since time.Duration) {
			t.Helper()
			now := time.Now()
			if r.rest(t.Context(), now.Add(-since), time.Hour); time.Since(now) != want {
				t.Errorf("rests for %v, want %v", time.Since(now), want)
			}
		}
		rests(time.Hour, 0)
		r.poke()
		rests(minPause, 0)
		r.poke()
		rests(0, time.Minute)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		now := time.Now()
		if r.rest(ctx, now, time.Hour); time.Since(now) != 0 {
			t.Error("it rests after the end")
		}
	})
}
