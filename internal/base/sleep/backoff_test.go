package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestNext(t *testing.T) {
	exact := Backoff{Min: time.Second, Max: time.Minute}
	jittered := Backoff{Min: time.Second, Max: time.Minute, Jitter: true}
	for range 2 {
		varied := false
		for i := range 100 {
			want := min(time.Second<<min(i, 10), time.Minute)
			if got := exact.Next(); got != want {
				t.Errorf("pause %d is %v, want %v", i, got, want)
			}
			got := jittered.Next()
			if got < want/2 || got > want {
				t.Errorf("pause %d with jitter is %v, want %v to %v", i, got, want/2, want)
			}
			varied = varied || got != want
		}
		if !varied {
			t.Error("Jitter shortened no pause")
		}
		exact.Reset()
		jittered.Reset()
	}
}

func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		b := Backoff{Min: time.Second, Max: time.Minute}
		start := time.Now()
		if !b.Wait(ctx) || time.Since(start) != time.Second {
			t.Errorf("the first pause ended after %v, want 1s", time.Since(start))
		}
		if b.Wait(ctx) || time.Since(start) != 2*time.Second {
			t.Errorf("the second pause ended after %v, want it to end with the context", time.Since(start))
		}
	})
}
