package broker

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// onlyHomes refuses the claims of all parts but the home while down is set, as partitions without a majority do.
type onlyHomes struct {
	engine.Store
	down *atomic.Bool
}

func (e onlyHomes) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	if e.down.Load() && k.Part.Role == engine.Member {
		return engine.Claimed{}, errs.E(errs.Unavailable, "no majority")
	}
	return e.Store.Claim(ctx, k)
}

func TestRefusedConnectLeavesTheEarlierWill(t *testing.T) {
	var down atomic.Bool
	var divided *partition.Engine
	layer := func(e engine.Store) *partition.Engine {
		divided = partition.New(onlyHomes{e, &down})
		return divided
	}
	sharingThrough(t, layer, func(t *testing.T, _, other *world) {
		require.OK(t, divided.Repartition(t.Context(), testOrg, 4, "site/{key}/#"))
		watcher := other.connect(mqtt.V5, "watcher", nil)
		watcher.sub("will", 0)
		device := other.connect(mqtt.V5, "c", willed(10))
		device.sub("site/#", 1)
		device.cut()
		left := time.Now()

		down.Store(true)
		for _, will := range []*mqtt.Will{nil, {Topic: "will", Payload: []byte("never let in")}} {
			time.Sleep(time.Second)
			resume := willed(0, func(p *mqtt.Connect) { p.CleanStart, p.Will = false, will })
			if _, ack := other.try(hello(mqtt.V5, "c", resume)); ack.Code != mqtt.ServerUnavailable {
				t.Fatalf("it gets %v", ack.Code)
			}
		}
		watcher.receive("will", "gone")
		watcher.came(left.Add(10 * time.Second))
		watcher.silent()
	})
}
