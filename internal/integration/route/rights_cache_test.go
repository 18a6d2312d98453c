package route

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestRightsAreReadAgainAfterAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes, reads uint64
		var refusal error
		changeDuringRead := false
		c := &rightsCache{changes: func() uint64 { return changes }}
		c.read = func(context.Context) (*rights, error) {
			reads++
			if changeDuringRead {
				changes++
			}
			return &rights{}, refusal
		}
		expect := func(when string, want uint64) {
			t.Helper()
			if _, err := c.get(t.Context()); !errors.Is(err, refusal) || reads != want {
				t.Errorf("%s: %v after %d reads, want %d", when, err, reads, want)
			}
		}
		expect("at first", 1)
		time.Sleep(rightsTTL - time.Millisecond)
		expect("without a change", 1)
		time.Sleep(time.Millisecond)
		expect("when they are old", 2)
		changes++
		changeDuringRead = true
		expect("after a change", 3)
		changeDuringRead, refusal = false, errors.New("denied")
		expect("after a change during the read", 4)
		expect("after a refusal", 5)
	})
}
