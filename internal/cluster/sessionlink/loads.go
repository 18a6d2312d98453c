package sessionlink

import (
	"context"
	"maps"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// minSharedCount is how many connections an owner needs in a group before the other groups hear of them.
// So a fleet whose devices have their own logins adds nothing to the exchange.
const minSharedCount = 2

// otherPartitions is a tenant's latest information about its organisation's other partitions.
type otherPartitions struct {
	total     int64 // connections in other groups
	byType    map[string]int64
	byOwner   map[auth.Principal]int64
	willBytes map[int]int64 // by partition, including those here
}

// Loads implements engine.Partitions.
func (h *Host) Loads(ctx context.Context) ([]engine.Load, error) {
	loads, err := h.Store.Loads(ctx)
	counted := map[auth.OrgID]bool{}
	for i := range loads {
		load := &loads[i]
		load.WillBytes = h.cfg.Wills.Waiting(load.Org, load.Partition)
		if !counted[load.Org] {
			counted[load.Org] = true
			t := h.tenantOf(load.Org)
			t.mu.Lock()
			load.Connections = maps.Clone(t.byType)
			for owner := range t.sharedOwners {
				load.Owners = append(load.Owners, engine.OwnerLoad{Owner: owner, Connections: t.byOwner[owner]})
			}
			t.mu.Unlock()
		}
	}
	return loads, err
}

// ShareLimits has the partitions of all groups count against their organisations' limits here.
func (h *Host) ShareLimits(loads []engine.Load, here func(engine.Load) bool) {
	usage := map[auth.OrgID]engine.Usage{}
	others := map[auth.OrgID]otherPartitions{}
	for _, load := range loads {
		u := usage[load.Org]
		o, seen := others[load.Org]
		if !seen {
			o = otherPartitions{byType: map[string]int64{}, byOwner: map[auth.Principal]int64{}, willBytes: map[int]int64{}}
		}
		o.willBytes[load.Partition] = load.WillBytes
		if !here(load) {
			u.Add(load.Usage)
			for typ, n := range load.Connections {
				o.total += n
				o.byType[typ] += n
			}
			for _, one := range load.Owners {
				o.byOwner[one.Owner] += one.Connections
			}
		}
		usage[load.Org], others[load.Org] = u, o
	}
	h.cfg.Store.SetElsewhere(usage)
	for org, found := range h.tenants.Range {
		t := found.(*tenant)
		t.mu.Lock()
		t.others = others[org.(auth.OrgID)]
		t.mu.Unlock()
	}
}

// willBounds returns the bounds of a claim, less the wills that wait in other partitions.
func (t *tenant) willBounds(k engine.Claim) *engine.Bounds {
	if k.Bounds == nil || k.Will == nil {
		return k.Bounds
	}
	bounds := *k.Bounds
	t.mu.Lock()
	defer t.mu.Unlock()
	for partition, bytes := range t.others.willBytes {
		if partition != int(k.ID.Partition) {
			bounds.WillBytes -= bytes
		}
	}
	return &bounds
}
