package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/sessionlink"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// shareEvery is how often the leader of a partition learns the usage of the other partitions.
const shareEvery = 500 * time.Millisecond

// shareLimits reports each organisation's usage in other groups to the groups that this node leads, until ctx ends.
func (m *Member) shareLimits(ctx context.Context) {
	known := map[engine.PartitionID]engine.Load{}
	for sleep.For(ctx, sleep.Aligned(shareEvery)) {
		var loads []engine.Load
		var err error
		if m.leadsPartitions(ctx) {
			asking, cancel := context.WithTimeout(ctx, shareEvery)
			loads, err = m.engine.Loads(asking)
			cancel()
		}
		if len(loads)+len(known) == 0 {
			continue
		}
		if err == nil { // if a group does not answer, its last known usage still counts
			clear(known)
		}
		for _, load := range loads {
			known[engine.PartitionOf(load.Org, load.Partition)] = load
		}
		loads = slices.Collect(maps.Values(known))
		for group, host := range m.hosts.Range {
			here := func(load engine.Load) bool { return m.groupOf(engine.PartitionOf(load.Org, load.Partition)) == group }
			host.(*sessionlink.Host).ShareLimits(loads, here)
		}
	}
}

func (m *Member) leadsPartitions(ctx context.Context) bool {
	return slices.ContainsFunc(m.localEngines(), func(e broker.LocalEngine) bool {
		loads, _ := e.Loads(ctx) // never fails in this process
		return len(loads) > 0
	})
}
