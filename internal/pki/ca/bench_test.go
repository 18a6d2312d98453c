package ca

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// BenchmarkIssue issues certificates for devices: recorded, signed and completed, each
// of the three on disk before the next.
func BenchmarkIssue(b *testing.B) {
	now := time.Now()
	c := clocked(b, &now)
	r := Request{Principal: auth.Principal{Org: "abc123", Kind: auth.Device, ID: "sensor:1"}, CSR: requestOf(b)}
	used := func() time.Duration {
		var u unix.Rusage
		if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before := used()
	for b.Loop() {
		if _, err := c.Issue(b.Context(), r); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64((used()-before).Microseconds())/float64(b.N), "cpu-µs/op")
}
