package engine

import (
	"testing"
	"time"
)

// Each time lies in a span that ends at most a quarter after it.
func TestSpans(t *testing.T) {
	for d := time.Microsecond; d < time.Hour; d += d/7 + time.Microsecond {
		i := spanOf(d)
		if end := endOf(i); end < d.Truncate(time.Microsecond) || end > d+d/4+time.Microsecond || i > 0 && endOf(i-1) > d {
			t.Errorf("%v: span %d until %v", d, i, end)
		}
	}
	if spanOf(0) != spanOf(time.Microsecond) || spanOf(-time.Second) != 0 || spanOf(1<<62) != spans-1 {
		t.Error("what is too short or too long has no span")
	}
}

func TestWithin(t *testing.T) {
	var d Durations
	d.Add(time.Hour) // before
	before := d.Tally()
	if got := before.Within(before, 99); got != 0 {
		t.Errorf("of none: %v", got)
	}
	for range 98 {
		d.Add(time.Millisecond)
	}
	d.Add(time.Second)
	d.Add(time.Second)
	now := d.Tally()
	for percent, want := range map[uint64]time.Duration{1: time.Millisecond, 50: time.Millisecond, 98: time.Millisecond, 99: time.Second, 100: time.Second} {
		if got := now.Within(before, percent); got < want || got > want+want/4 {
			t.Errorf("%d of 100 within %v, want %v", percent, got, want)
		}
	}
}
