package partitioning

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/sharded"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// loadTimeout is how long a page or command waits for a group's partitions.
const loadTimeout = 500 * time.Millisecond

// A key makes a partition hot if all of these are reached.
const (
	hotRate   = 10  // messages a second
	hotFactor = 2   // times the mean of the other partitions
	hotShare  = 0.3 // of the partition's messages
)

// Describe returns the partitions of all organisations that have several, in order. groups is 0 on a single server.
func Describe(ctx context.Context, e engine.Partitions, groups int) []health.Partition {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	loads, _ := e.Loads(ctx) // what is missing is shown as unreachable
	return describe(loads, groups)
}

func describe(loads []engine.Load, groups int) (all []health.Partition) {
	counts, rates, byID := map[auth.OrgID]int{}, map[auth.OrgID]float64{}, map[engine.PartitionID]engine.Load{}
	for _, load := range loads {
		counts[load.Org] = max(counts[load.Org], load.Layout.Count)
		rates[load.Org] += load.Traffic.Messages
		byID[engine.PartitionOf(load.Org, load.Partition)] = load
	}
	for _, org := range slices.Sorted(maps.Keys(counts)) {
		for number := range counts[org] {
			id := engine.PartitionOf(org, number)
			load, reached := byID[id]
			traffic := load.Traffic
			p := health.Partition{
				Org: string(org), Number: number, State: health.Up,
				Rate: int64(math.Round(traffic.Messages)), ByteRate: int64(math.Round(traffic.Bytes)),
				Sessions: load.Usage.Sessions, Queued: load.Usage.Queued, Retained: load.Usage.Retained,
			}
			if groups > 0 {
				p.Group = sharded.GroupOf(id, groups) + 1
			}
			if !reached {
				p.State = health.Unreachable
			} else if load.Layout.Paused {
				p.State = health.Paused
			}
			others := (rates[org] - traffic.Messages) / float64(counts[org]-1)
			if traffic.Messages >= max(hotRate, hotFactor*others) && traffic.TopShare >= hotShare {
				p.HotKey, p.HotPercent = traffic.TopKey, int(math.Round(100*traffic.TopShare))
			}
			all = append(all, p)
		}
	}
	return all
}

// Loads is Describe for this server. Only administrators may see the result.
func (s *Service) Loads(ctx context.Context, actor iam.Actor) []health.Partition {
	if s.engine == nil {
		return nil
	}
	return s.hideKeys(ctx, actor, Describe(ctx, s.engine, s.groups()))
}

// hideKeys removes the keys of organisations whose topics the actor may not see. Administering the server gives no right to see topics.
func (s *Service) hideKeys(ctx context.Context, actor iam.Actor, all []health.Partition) []health.Partition {
	for i, p := range all {
		if p.HotKey != "" && s.access.May(ctx, actor, auth.OrgID(p.Org), rbac.EventReceive, rbac.WholeOrg) != nil {
			all[i].HotKey, all[i].KeyHidden = "", true
		}
	}
	return all
}
