package partitioned

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A later batch would vouch for an earlier one that the first part of the snapshot lacks, and a restore would not replay that.
func TestNoBatchBeginsBetweenThePartsOfASnapshot(t *testing.T) {
	t.Parallel()
	r := newRig(t, newRing(t), 2, 0)
	add(t, r, fleet(10, 1))
	slow := 1 - r.linkOf(nameOf(0).Source).index
	r.groups[slow].deposed.Store(true)
	var attempts atomic.Int64
	begun := make(chan struct{})
	r.cfg.Leading = func() bool {
		if attempts.Add(1) == 1 {
			close(begun)
		}
		return true
	}
	var taking sync.WaitGroup
	taking.Go(func() { _, _ = r.Snapshot() }) // it retries, and then fails
	<-begun
	_, err := r.Append(t.Context(), testOrg, fleet(1, 2), &tsdb.Position{Offset: 1})
	whenAppended := attempts.Load()
	taking.Wait()
	require.OK(t, err)
	if attempts.Load() != whenAppended {
		t.Error("a batch was stored while the snapshot still waited for a partition")
	}
}
