package ratelimit

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var start = time.Unix(1_000_000, 0)

// drain takes tokens until it is refused, and returns how many it got.
func drain(l *Limiter[int], now time.Time, buckets ...Bucket[int]) int {
	n := 0
	for n < 1000 && l.Take(now, buckets...) == 0 {
		n++
	}
	return n
}

func TestRefill(t *testing.T) {
	for _, every := range []time.Duration{time.Microsecond, 49 * time.Second, time.Minute, 24 * time.Hour} {
		var l Limiter[int]
		b := Bucket[int]{Every: every, Burst: 3}
		if n := drain(&l, start, b); n != 3 {
			t.Errorf("%v: a new bucket gave %d tokens, want 3", every, n)
		}
		if wait := l.Take(start.Add(every/4), b); (wait - 3*every/4).Abs() > time.Nanosecond {
			t.Errorf("%v: the wait after a quarter is %v", every, wait)
		}
		for i := range 1000 {
			if n := drain(&l, start.Add(time.Duration(i+1)*every), b); n != 1 {
				t.Fatalf("%v: interval %d gave %d tokens, want 1", every, i+1, n)
			}
		}
		if n := drain(&l, start.Add(2000*every), b); n != 3 {
			t.Errorf("%v: a long pause gave %d tokens, want 3", every, n)
		}
	}
}

func TestTakeAllOrNone(t *testing.T) {
	var l Limiter[int]
	small, large := Bucket[int]{1, time.Minute, 2}, Bucket[int]{2, time.Minute, 9}
	if n := drain(&l, start, large, small); n != 2 {
		t.Errorf("both gave %d tokens, want 2", n)
	}
	if n := l.Tokens(start, large); n != 7 {
		t.Errorf("the large bucket has %v tokens, want 7", n)
	}
}

func TestReturn(t *testing.T) {
	var l Limiter[int]
	b := Bucket[int]{Every: time.Minute, Burst: 3}
	l.Return(start, b)
	if n := drain(&l, start, b); n != 3 {
		t.Errorf("a full bucket gave %d tokens after a return, want 3", n)
	}
	later := start.Add(time.Second)
	l.Return(later, b)
	if n := drain(&l, later, b); n != 1 {
		t.Errorf("an empty bucket gave %d tokens after a return, want 1", n)
	}
}

// Callers read the clock before they get the lock, so times arrive out of order.
func TestTimeIsNotCountedTwice(t *testing.T) {
	var l Limiter[int]
	var taken atomic.Int64
	var all sync.WaitGroup
	b := Bucket[int]{Every: time.Minute, Burst: 3}
	for range 8 {
		all.Go(func() {
			for range 100 {
				taken.Add(int64(drain(&l, start, b) + drain(&l, start.Add(30*time.Second), b)))
			}
		})
	}
	all.Wait()
	if taken.Load() != 3 {
		t.Errorf("%d tokens were taken, want 3", taken.Load())
	}
}

func TestOnlyFullBucketsAreForgotten(t *testing.T) {
	var l Limiter[int]
	slow := Bucket[int]{-1, 1000 * time.Hour, 1}
	drain(&l, start, slow)
	now := start
	for key := range 3 * FewKeys {
		now = now.Add(time.Second)
		l.Take(now, Bucket[int]{key, time.Second, 1})
		if len(l.buckets) > FewKeys+1 {
			t.Fatalf("it holds %d buckets, of which two are not full", len(l.buckets))
		}
	}
	if l.Take(now, slow) == 0 {
		t.Error("the empty bucket was forgotten")
	}
}
