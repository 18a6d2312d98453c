package node

import (
	"testing"
)

func TestGCPercent(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name          string
		live, scanned uint64
		want          int
	}{
		{"before the first collection", 0, 0, 100},
		{"a small server", 60 * mib, 25 * mib, 100},
		{"many connections", 480 * mib, 320 * mib, 100},
		{"a large fleet", 1200 * mib, 800 * mib, 50},
		{"caches and unflushed readings", 128 * mib, 35 * mib, 50},
		{"hardly any pointers", 4000 * mib, 30 * mib, leastGCPercent},
	} {
		if got := gcPercent(c.live, c.scanned); got != c.want {
			t.Errorf("%s: GOGC is %d, want %d", c.name, got, c.want)
		}
	}
}
