package sessionlink

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

const siteKey = "site/{key}/#"

// claimDivided connects a client of the user that all share.
func claimDivided(e engine.Engine, name string, k engine.Claim) (*client, error) {
	c := &client{Signals: engine.NewSignals(), id: engine.SessionID{Owner: auth.Principal{Org: testOrg, Kind: auth.User, ID: "u"}, Client: name}}
	k.ID, k.Sink = c.id, c
	var err error
	c.Claimed, err = e.Claim(context.Background(), k)
	return c, err
}

// Subscribers miss nothing in new partitions, unlike in Kafka 12261, and topics keep their order, unlike in Pulsar 299.
// The leader fails before, during or after the pause.
func TestPartitionsGrowUnderTraffic(t *testing.T) {
	const sites, messages = 8, 400
	for _, failAfter := range []time.Duration{time.Second, 3500 * time.Millisecond, 4 * time.Second, 7 * time.Second} {
		inRig(t, func(t *testing.T, r *rig) {
			ctx := t.Context()
			control, reading, writing := partition.New(r.nodes[0]), partition.New(r.nodes[1]), partition.New(r.nodes[2])
			require.Value(0, control.Repartition(ctx, testOrg, 3, siteKey))
			clean := require.Value(claimDivided(reading, "clean", engine.Claim{}))
			queued := require.Value(claimDivided(reading, "queued", engine.Claim{Expiry: time.Hour}))
			writer := require.Value(claimDivided(writing, "writer", engine.Claim{Expiry: time.Hour}))
			for _, c := range []*client{clean, queued} {
				require.Value(c.Session.Subscribe(ctx, []engine.Subscription{{Filter: require.Value(topic.ParseFilter("#")), QoS: 2}}))
			}
			var running sync.WaitGroup
			running.Go(func() {
				for i := 0; i < 10 && control.Repartition(ctx, testOrg, 5, siteKey) != nil; i++ {
					time.Sleep(engine.RetryAfter)
				}
			})
			running.Go(func() {
				time.Sleep(failAfter)
				r.failOver()
			})
			var want []string
			for i := range messages {
				want = append(want, fmt.Sprintf("%d:%03d", i%sites, i))
				running.Add(1)
				writer.Session.Publish(ctx, writer.message(fmt.Sprint("site/", i%sites), 2, want[i]), uint16(i+1), func(err error) {
					defer running.Done()
					if err != nil {
						t.Errorf("message %d: %v", i, err)
					}
				})
				if i%20 == 0 {
					time.Sleep(450 * time.Millisecond)
				}
			}
			running.Wait()
			time.Sleep(time.Second)

			var stored []string
			for _, e := range require.Value(queued.Session.Read(ctx, 0, make([]engine.Entry, 0, 2*messages))) {
				stored = append(stored, string(e.Message.Payload))
			}
			slices.Sort(want)
			for _, got := range [][]string{clean.received(), stored} {
				slices.SortStableFunc(got, func(a, b string) int { return int(a[0]) - int(b[0]) })
				if !slices.Equal(got, want) {
					t.Errorf("with a failover after %v: %v", failAfter, got)
				}
			}
			if layout := require.Value(partition.LayoutOf(ctx, control, testOrg)); layout.Count != 5 {
				t.Errorf("the layout is %+v", layout)
			}
			for _, c := range []*client{clean, queued, writer} {
				require.Value(0, c.Session.Close(ctx, engine.Close{})) // it was not lost
			}
		})
	}
}

// The limit is exact, unlike in RabbitMQ 7593. It lets a client take over, unlike before EMQX 14654, and frees closed connections.
func TestLimitOfAUserWithSeveralHomes(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		const most = 8
		one, other := partition.New(r.nodes[0]), partition.New(r.nodes[1])
		require.Value(0, one.Repartition(t.Context(), testOrg, 4, siteKey))
		k := engine.Claim{Expiry: time.Hour, Bounds: &engine.Bounds{Org: most + 1, Type: most + 1, Client: most}}
		for i := range most {
			require.Value(claimDivided(one, strconv.Itoa(i), k))
		}
		r.failOver()
		time.Sleep(time.Second)
		for i := range most {
			extra := fmt.Sprint("extra", i)
			_, err := claimDivided(other, extra, k)
			if limit, _, _ := quota.ExceededBy(err); limit != quota.ClientConnections {
				t.Fatalf("one too many: %v", err)
			}
			again := require.Value(claimDivided(other, strconv.Itoa(i), k))
			require.Value(0, again.Session.Close(t.Context(), engine.Close{}))
			time.Sleep(time.Second)
			if c := require.Value(claimDivided(other, extra, k)); c.Present || !again.Present || !again.TookOver {
				t.Errorf("after a refusal: %+v; after a takeover: %+v", c.Claimed, again.Claimed)
			}
		}
	})
}

func TestConnectionsOfAUserInOtherGroupsCount(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		e := partition.New(r.nodes[0])
		require.Value(0, e.Repartition(t.Context(), testOrg, 2, siteKey))
		k := engine.Claim{Bounds: &engine.Bounds{Org: 1e6, Type: 1e6, Client: 1e5}}
		for i := range 3 {
			require.Value(claimDivided(e, strconv.Itoa(i), k))
		}
		r.host.ShareLimits(require.Value(e.Loads(t.Context())), func(engine.Load) bool { return false }) // as if another group had three too
		k.Bounds = &engine.Bounds{Org: 1e6, Type: 1e6, Client: 7}
		require.Value(claimDivided(e, "seventh", k))
		if _, err := claimDivided(e, "eighth", k); err == nil {
			t.Error("one too many has connected")
		}
	})
}

// The former connection may have said DISCONNECT during the pause, and still wait for its last messages.
func TestTakeoverAfterGrowthHasGrace(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		one, other := partition.New(r.nodes[0]), partition.New(r.nodes[1])
		require.Value(0, one.Repartition(t.Context(), testOrg, 2, siteKey))
		c := require.Value(claimDivided(one, "c", engine.Claim{}))
		k := engine.Claim{Will: &engine.Will{Session: c.id, Message: *c.message("will", 1, "gone")}}
		require.Value(claimDivided(one, "c", k))
		require.Value(0, one.Repartition(t.Context(), testOrg, 4, siteKey))
		for _, grace := range []bool{true, false} {
			require.Value(claimDivided(other, "c", k))
			if how, _ := r.closes.Load("c"); how.(engine.Close).Cut != grace {
				t.Errorf("closed with %+v; want a grace period: %t", how, grace)
			}
			time.Sleep(time.Minute)
		}
	})
}
