package profile_test

import (
	"runtime"
	"strconv"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// BenchmarkDeviceGrant makes what each connected device has; live-B is its memory.
func BenchmarkDeviceGrant(b *testing.B) {
	b.ReportAllocs()
	keep := make([]*auth.Grant, b.N)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range keep {
		id := identity(auth.Device, "sensor:"+strconv.Itoa(i), "")
		id.Renews = true
		keep[i] = grant(b, profile.IoT2, id)
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(b.N), "live-B")
	runtime.KeepAlive(keep)
}
