package partition

import (
	"fmt"
	"testing"
)

// BenchmarkPublish sends messages with QoS 0 that nobody receives, so it shows the cost of a session in parts, which copies each.
func BenchmarkPublish(b *testing.B) {
	for _, size := range []int{128, 4096} {
		for _, partitions := range []int{1, 6} {
			b.Run(fmt.Sprintf("bytes=%d/partitions=%d", size, partitions), func(b *testing.B) {
				c := connect(newRig(b, 1, partitions), cleanClaim("a"))
				m := message(1, "")
				m.Payload, m.QoS, m.Retain = make([]byte, size), 0, false
				b.ReportAllocs()
				for b.Loop() {
					c.Session.Publish(b.Context(), m, 0, nil)
				}
			})
		}
	}
}
