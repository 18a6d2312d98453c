package opcua

import (
	"fmt"
	"math"
	"testing"
)

func TestSequence(t *testing.T) {
	// A negative number is a keep-alive's. The server can repeat no message.
	for name, c := range map[string]struct {
		numbers []int64
		missing string
	}{
		"standard":                      {[]int64{-1, 1, -2, -2, 2, 3}, "[]"},
		"gaps":                          {[]int64{1, 3, -4, 5, -8, 8}, "[2 4 6 7]"},
		"wraps":                         {[]int64{math.MaxUint32 - 1, 2}, "[4294967295 1]"},
		"starts anywhere":               {[]int64{70, 71}, "[]"},
		"keep-alives repeat the last":   {[]int64{1, -1, -1, 2, -2, 3}, "[]"},
		"keep-alives use up numbers":    {[]int64{1, -2, -3, -4, -5, -6, 7, -8, 9, -10, 12}, "[2 3 4 11]"},
		"losses between idle stretches": {[]int64{-1, -2, -2, -3, -3, -4, -4, -5}, "[1 2 3 4]"},
	} {
		var s sequence
		var all []uint32
		for _, n := range c.numbers {
			number := uint32(max(n, -n))
			wanted, _ := s.missing(number)
			all = append(all, wanted...)
			for range wanted {
				s.unavailable(len(wanted))
			}
			if n < 0 {
				s.keepAlive(number)
			} else {
				s.received(number)
			}
		}
		if got := fmt.Sprint(all); got != c.missing {
			t.Errorf("%s: %s are missing, want %s", name, got, c.missing)
		}
	}
	s := sequence{next: 1}
	if wanted, more := s.missing(1 << 30); len(wanted) != maxRepublished || !more {
		t.Errorf("a huge gap gives %d numbers and %v", len(wanted), more)
	}
}
