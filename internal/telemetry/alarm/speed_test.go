//go:build unix

package alarm

import (
	"runtime"
	"syscall"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// BenchmarkStorm reports the CPU time of each step for a device. Run it with -benchtime 100000x.
func BenchmarkStorm(b *testing.B) {
	w := newWorld(b, records.ProfilePlain)
	ctx := iam.ForOrg(b.Context(), w.org)
	cpu := func() int64 {
		var usage syscall.Rusage
		require.OK(w.t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return usage.Utime.Nano() + usage.Stime.Nano()
	}
	step := func(name string, fn func()) {
		before := cpu()
		fn()
		b.ReportMetric(float64(cpu()-before)/1000/float64(b.N), "µs/"+name)
	}
	publish := func() {
		for range b.N/w.batch + 1 {
			require.OK(w.t, w.publishRound(ctx))
		}
	}
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	w.sendAll(b.N, 1)
	w.create(Rule{Above: new(8.0)})
	step("load", func() { w.pass(1) })
	step("raise", func() { w.sendAll(b.N, 9) })
	step("publish", publish)
	step("pages", func() {
		for _, f := range []Filter{{Cleared: true}, {Sources: []string{"meter/0000001", "a"}}} {
			_, _, err := w.List(ctx, w.admin, w.org, f, iam.Page{Limit: 50})
			require.OK(w.t, err)
		}
	})
	step("restart", func() {
		w.restart(1)
		w.sendAll(1, 9)
	})
	step("standing", func() { require.Value(w.Standing(ctx, w.org)) })
	step("reload", func() { w.pass(1) })
	step("acknowledge", func() {
		_, _, err := w.AcknowledgeAll(ctx, w.admin, w.org, Acknowledgement{Rule: "R"})
		require.OK(w.t, err)
	})
	publish()
	step("clear", func() { w.sendAll(b.N, 1) })
	w.wantAlarms(0, b.N)
	before := heap()
	w.board(w.org).rules = nil
	b.ReportMetric((before-heap())/float64(b.N), "B/watch")
}
