package sleep

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAlignedTasksWakeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 50 * time.Millisecond
		time.Sleep(Aligned(4 * period))
		for left := period; left > 0; left -= time.Millisecond {
			if got := Aligned(period); got != left {
				t.Fatalf("it waits for %v, want %v", got, left)
			}
			time.Sleep(time.Millisecond)
		}
	})
}
