package partition

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// leaveSession leaves an offline session that has a part in every partition.
func leaveSession(r *rig, name string) {
	c := connect(r, claimOf(name), "site/+/t")
	require.Value(0, c.Session.Close(r.t.Context(), engine.Close{Expiry: time.Hour}))
}

func queuesByClient(r *rig) map[string]engine.Queue {
	require.Value(0, r.awaitEndings(r.t.Context(), testOrg))
	all := map[string]engine.Queue{}
	require.Value(0, r.EachQueue(r.t.Context(), testOrg, func(q engine.Queue) { all[q.Session.Client] = q }))
	return all
}

func TestDeleteOffline(t *testing.T) {
	for _, partitions := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 2, partitions)
			for _, name := range []string{"gone", "back", "back and gone"} {
				leaveSession(r, name)
			}
			for site := range 8 {
				require.Value(0, r.publish(site, "x"))
			}
			var ids []uint64
			for _, q := range queuesByClient(r) {
				ids = append(ids, q.ID)
			}
			since := time.Now()
			time.Sleep(time.Second)
			connect(r, claimOf("back"))
			leaveSession(r, "back and gone")

			deleted := require.Value(r.DeleteOffline(t.Context(), testOrg, ids, since))
			r.crash()
			left := queuesByClient(r)
			if len(deleted) != 1 || len(left) != 2 || left["back"].Messages != 8 || left["back and gone"].Messages != 8 {
				t.Errorf("%d partitions: deleted %v, left %+v", partitions, deleted, left)
			}
		})
	}
}

// The expiry counts from the disconnection, also across a restart (eclipse-mosquitto/mosquitto#2546) and
// when the rules are applied again (eclipse-mosquitto/mosquitto#1494). A client that is back does not expire.
func TestApplyRules(t *testing.T) {
	for _, partitions := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 2, partitions)
			for _, name := range []string{"usual", "own", "back"} {
				leaveSession(r, name)
			}
			rules := engine.SessionRules{
				Groups: map[string]engine.SessionRule{"": {DropOldest: true, MaxExpiry: 10 * time.Minute}},
				Owners: map[string]engine.SessionRule{claimOf("own").ID.Owner.String(): {EndWhenFull: true}},
			}
			time.Sleep(4 * time.Minute)
			require.Value(0, r.ApplyRules(t.Context(), testOrg, rules))
			r.crash()
			time.Sleep(5 * time.Minute)
			if all := queuesByClient(r); !all["usual"].DropOldest || all["own"].DropOldest || !all["own"].EndWhenFull {
				t.Errorf("%d partitions, after 9 minutes: %+v", partitions, all)
			}
			require.Value(0, r.ApplyRules(t.Context(), testOrg, rules))
			connect(r, claimOf("back"))
			time.Sleep(time.Minute + time.Second)
			if all := queuesByClient(r); len(all) != 2 || all["usual"].ID != 0 {
				t.Errorf("%d partitions, after 10 minutes: %+v", partitions, all)
			}
		})
	}
}

func BenchmarkDeleteOffline(b *testing.B) {
	const sessions, atOnce = 100_000, 500
	for range b.N {
		b.StopTimer()
		r := newRig(b, 2, 4)
		var clients sync.WaitGroup
		for first := range atOnce {
			clients.Go(func() {
				for i := first; i < sessions; i += atOnce {
					c := connect(r, claimOf(fmt.Sprint(i)), fmt.Sprint("site/", i, "/t"))
					require.Value(0, c.Session.Close(b.Context(), engine.Close{Expiry: time.Hour}))
				}
			})
		}
		clients.Wait()
		b.StartTimer()
		var ids []uint64
		require.Value(0, r.EachQueue(b.Context(), testOrg, func(q engine.Queue) { ids = append(ids, q.ID) }))
		require.Value(r.DeleteOffline(b.Context(), testOrg, ids, time.Now()))
		if left := len(queuesByClient(r)); left != 0 {
			b.Fatalf("%d sessions are left", left)
		}
	}
}
