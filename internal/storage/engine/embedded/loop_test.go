package embedded

import "testing"

// Whoever comes while the loop is awake, and a batch is being written, is not kept
// waiting for the disk, unless they wait for it anyway.
func TestLoopDoesNotSleepOnTheUrgent(t *testing.T) {
	for _, urgent := range []bool{true, false} {
		l := &loop{wake: make(chan struct{}, 1), committed: new(batch)}
		l.give(&stopOp{}, urgent)
		l.rest()
		if awake := len(l.wake) == 1; awake != urgent {
			t.Errorf("urgent %v, awake %v", urgent, awake)
		}
	}
}
