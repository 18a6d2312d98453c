package people

import (
	"hash/maphash"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
)

// A throttle bounds how often something is tried. Its memory is fixed: what it
// bounds share some thousands of places, so that nobody can push another's count
// out of it; in the worst case somebody waits for another.
type throttle struct {
	places ratelimit.Limiter[uint64]
	seed   maphash.Seed
}

func newThrottle() *throttle { return &throttle{seed: maphash.MakeSeed()} }

func (t *throttle) buckets(tries []try) (all []ratelimit.Bucket[uint64]) {
	for _, x := range tries {
		place := maphash.String(t.seed, x.key) % ratelimit.FewKeys
		all = append(all, ratelimit.Bucket[uint64]{Key: place, Every: x.every, Burst: x.burst})
	}
	return all
}

// A try is something of which one more is free every so often, and burst at once.
type try struct {
	key   string
	every time.Duration
	burst int
}

// take takes one of each of tries, or none and returns how long to wait for it. It
// takes before the answer is known: else as many as come at one time are free.
func (t *throttle) take(now time.Time, tries ...try) time.Duration {
	if wait := t.places.Take(now, t.buckets(tries)...); wait > 0 {
		return max(wait, time.Second)
	}
	return 0
}

// back gives back what was taken for an attempt that was good.
func (t *throttle) back(now time.Time, tries ...try) {
	t.places.Return(now, t.buckets(tries)...)
}

// tooMany is the answer to somebody who has to wait.
func tooMany(wait time.Duration) error {
	return errs.E(errs.Exhausted, "too many attempts; try again in %v", wait.Round(time.Second))
}
