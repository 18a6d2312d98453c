package main

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// timings collects durations from any goroutine.
type timings struct {
	mu          sync.Mutex // guards nanoseconds
	nanoseconds []int64
}

func (t *timings) add(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nanoseconds = append(t.nanoseconds, int64(d))
}

// take returns the durations in nanoseconds, and forgets them.
func (t *timings) take() []int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := t.nanoseconds
	t.nanoseconds = nil
	return taken
}

// addPercentiles notes p50 and p99 of the timings, if there are any, and empties them.
func (r *Result) addPercentiles(measure, peer string, t *timings) {
	taken := t.take()
	if len(taken) == 0 {
		return
	}
	slices.Sort(taken)
	for _, p := range []float64{50, 99} {
		r.add(fmt.Sprintf("%s p%v, ms", measure, p), peer, float64(percentile(taken, p/100))/float64(time.Millisecond))
	}
}

// sendTimes is a queue of the times at which messages were sent. It is safe for concurrent use.
type sendTimes struct {
	mu    sync.Mutex // guards times
	times []time.Time
}

func (q *sendTimes) push(t time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.times = append(q.times, t)
}

// pop removes the oldest time. It reports false if there is none.
func (q *sendTimes) pop() (time.Time, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.times) == 0 {
		return time.Time{}, false
	}
	oldest := q.times[0]
	q.times = q.times[1:]
	return oldest, true
}
