// Package require has the helpers that all tests share. They end a test if a step fails, or if a
// condition does not hold in time.
//
//	require.OK(t, store.Put(ctx, key, value))
//	got := require.Value(store.Get(ctx, key))
//	require.Eventually(t, time.Minute, "the queue is empty", func() bool { return queue.Len() == 0 })
//
// The functions that take a [T] call its Fatalf, so call them on the test's own goroutine. Those that
// wait start no goroutine, and follow the simulated clock under package testing/synctest.
package require

import "time"

// The pause between two attempts is half of the time waited so far, within these bounds.
// So a short wait ends soon after its condition holds, and a long one costs little.
const (
	minPause = time.Millisecond
	maxPause = 100 * time.Millisecond
)

// T is the part of [testing.TB] that this package uses. The T of package rapid has it too.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// OK ends the test if err is not nil.
func OK(t T, err error) {
	if err != nil {
		t.Helper() // only here, because it is too slow for the loop of a benchmark
		t.Fatalf("%v", err)
	}
}

// Value returns value, or panics if err is not nil. It takes no T, because Go passes the two results
// of a call only if they are the sole arguments. The panic ends all tests of the package, so use [OK]
// for the step that a test is about.
func Value[V any](value V, err error) V {
	if err != nil {
		panic(err)
	}
	return value
}

// Eventually waits until done returns true, and ends the test if that takes longer than timeout.
// The failure message names the condition.
func Eventually(t T, timeout time.Duration, condition string, done func() bool) {
	t.Helper()
	if !Poll(timeout, done) {
		t.Fatalf("timed out after %v waiting for %q", timeout, condition)
	}
}

// EventuallyOK is like [Eventually], but waits until try returns nil. A failure shows the last error.
func EventuallyOK(t T, timeout time.Duration, condition string, try func() error) {
	t.Helper()
	if err := Retry(timeout, try); err != nil {
		t.Fatalf("timed out after %v waiting for %q: %v", timeout, condition, err)
	}
}

// Retry calls try until it returns nil or the timeout has passed, and returns its last result.
// It suits goroutines other than the test's own.
func Retry(timeout time.Duration, try func() error) error {
	var err error
	Poll(timeout, func() bool {
		err = try()
		return err == nil
	})
	return err
}

// Poll calls done until it returns true or the timeout has passed, and returns its last result.
// It suits a test that writes its own failure message.
//
// No pause reaches past the timeout, and the last one is followed by another call.
func Poll(timeout time.Duration, done func() bool) bool {
	began := time.Now()
	for !done() {
		waited := time.Since(began)
		if waited >= timeout {
			return false
		}
		pause := min(max(waited/2, minPause), maxPause)
		time.Sleep(min(pause, timeout-waited))
	}
	return true
}
