package partition

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestMessagesOfAnExpiredSessionAreCountedInAllPartitions(t *testing.T) {
	for _, partitions := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 2, partitions)
			leaveSession(r, "expires")
			leaveSession(r, "deleted")
			for site := range 8 {
				require.Value(0, r.publish(site, "x"))
			}
			leaveSession(r, "empty")
			require.OK(t, r.DeleteQueue(t.Context(), testOrg, queuesByClient(r)["deleted"].ID))

			// The parts in other partitions are closed later than the home, so their own time has not come when it ends them.
			home := queuesByClient(r)["expires"]
			time.Sleep(time.Second)
			closeMembers(r, home, partitions)
			time.Sleep(2 * time.Hour)

			events := r.limits.Events(string(testOrg))
			if len(events) != 1 {
				t.Fatalf("%d partitions: the events are %+v", partitions, events)
			}
			e := events[0]
			if e.Client != "expires" || e.Limit != quota.ClientSessionExpiry || e.Value != 3600 || e.Outcome != quota.Dropped || e.Count != 8 {
				t.Errorf("%d partitions: the event is %+v", partitions, e)
			}
		})
	}
}

// closeMembers claims and closes each part of a session except its home.
func closeMembers(r *rig, home engine.Queue, partitions int) {
	ctx := r.t.Context()
	for partition := range partitions {
		if partitions == 1 || partition == engine.QueuePartition(home.ID) {
			continue
		}
		k := claimOf(home.Session.Client)
		k.ID, k.Sink = k.ID.In(partition), &client{Signals: engine.NewSignals()}
		k.Part = require.Value(r.below.PartState(ctx, k.ID)).Part
		k.Part.HomesVersion = require.Value(r.below.Layout(ctx, k.ID.PartitionID())).HomesVersion
		claimed := require.Value(r.below.Claim(ctx, k))
		require.OK(r.t, claimed.Session.Close(ctx, engine.Close{Expiry: time.Hour}))
	}
}
