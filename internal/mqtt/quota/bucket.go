package quota

import (
	"sync/atomic"
	"time"
)

// A Moment is a time for Buckets, in nanoseconds. It goes on by itself from when the
// process began, whatever is done to the system's clock: when that is set back, nobody
// must wait until it is as late again.
type Moment int64

var began = time.Now()

// Now returns the present Moment.
func Now() Moment { return Moment(began.UnixNano() + int64(time.Since(began))) }

// A Bucket bounds a rate, with bursts of two seconds' worth. The zero Bucket is
// full. It may be used by many goroutines, and has no lock.
type Bucket struct {
	// empty is the Moment when all that was taken will have run in again: the virtual
	// schedule of the generic cell rate algorithm (ITU-T I.371).
	empty atomic.Int64
}

// burst is how much may be taken at once, as the time in which it runs in again.
const burst = 2 * time.Second

// Burst returns how much a full bucket holds.
func Burst(rate int64) int64 { return int64(burst/time.Second) * rate }

// BurstTime is how long an empty bucket takes to be full.
const BurstTime = burst

// Take takes n out of the bucket, into which rate run per second, and returns
// how long the taker has to wait before it goes on. If that is longer than
// patience nothing is taken, and ok is false.
func (b *Bucket) Take(n, rate int64, now Moment, patience time.Duration) (wait time.Duration, ok bool) {
	if n <= 0 {
		return 0, true
	}
	cost := costOf(n, rate)
	at := int64(now)
	for {
		old := b.empty.Load()
		empty := max(old, at) + cost
		wait := time.Duration(empty - at - int64(burst))
		if cost > int64(burst) {
			wait = time.Duration(empty - at - cost) // more than the bucket holds goes when it is full
		}
		if wait > patience {
			return wait, false
		}
		if b.empty.CompareAndSwap(old, empty) {
			return max(wait, 0), true
		}
	}
}

// Full reports whether all that was taken has run in again.
func (b *Bucket) Full(now Moment) bool { return b.empty.Load() <= int64(now) }

// Return puts n back that were taken.
func (b *Bucket) Return(n, rate int64) {
	if n > 0 {
		b.empty.Add(-costOf(n, rate))
	}
}

// costOf returns the time in which n run into a bucket, in nanoseconds.
func costOf(n, rate int64) int64 {
	whole, rest := int64(0), n
	if n >= rate { // a division takes longer than all else
		whole, rest = n/rate, n%rate
	}
	return whole*int64(time.Second) + int64(float64(rest)/float64(rate)*float64(time.Second))
}
