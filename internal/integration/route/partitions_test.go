package route

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// inCluster restarts the Service so that partitions have their workers behind links.
func (f *fixture) inCluster() {
	f.stop()
	ends := Ends{Engine: f.engine, Guard: f.cfg.Guard}
	leader := delivery.Leader{Engine: f.engine, Log: slog.New(slog.NewTextHandler(f, nil)), Importers: []delivery.Importer{ends.Import}}
	f.leaders.Serve = linktest.Hosting(leader.NewWorker)
	f.dial = f.leaders.Dial
	f.run(f.cfg)
}

// divide changes the layout, and returns a meter's topic in each partition.
func (f *fixture) divide(partitions int) []string {
	require.OK(f.t, f.engine.Repartition(f.t.Context(), ours, partitions, "site/+/{key}/#"))
	layout, err := partition.LayoutOf(f.t.Context(), f.engine, ours)
	require.OK(f.t, err)
	topics := make([]string, partitions)
	for i := range 100 {
		name := fmt.Sprintf("site/hall/m%d/data", i)
		topics[layout.Of(name)] = name
	}
	f.cfg.Runner.Await(f.t.Context())
	return topics
}

func (f *fixture) setPaused(paused bool) {
	require.OK(f.t, f.SetPaused(f.t.Context(), f.owner, ours, "out", paused))
	f.cfg.Runner.Await(f.t.Context())
}

// inThreePartitions runs a test on a single server and as in a cluster.
func inThreePartitions(t *testing.T, test func(f *fixture, topics []string)) {
	t.Parallel()
	for _, where := range []string{"server", "cluster"} {
		t.Run(where, func(t *testing.T) {
			f := start(t)
			if where == "cluster" {
				f.inCluster()
			}
			test(f, f.divide(3))
		})
	}
}

const meters = 10

// throughFaults sends numbers through the route "out" while layouts and workers change, and returns how many.
// The number n is from the meter n % meters.
func (f *fixture) throughFaults() (sent int) {
	send := func() {
		for range 2 * meters {
			f.publish(fmt.Sprintf("site/hall/m%d/data", sent%meters), strconv.Itoa(sent))
			sent++
		}
	}
	f.inCluster()
	send()
	f.divide(2)
	for _, fault := range []func() int{f.leaders.Cut, f.leaders.HandOver} {
		f.await("out", idle)
		send()
		if n := fault(); n < 2 {
			f.t.Errorf("%d workers ran on leaders", n)
		}
		send()
	}
	f.setPaused(true)
	send()
	f.divide(3)
	send()
	f.setPaused(false)
	if s := f.await("out", idle); s.Dropped()+s.Resent+s.Rejected > 0 {
		f.t.Errorf("status %+v", s)
	}
	return sent
}

func (f *fixture) onceAndInOrder(got []string, sent int) {
	f.t.Helper()
	var rounds [meters]int
	for _, text := range got {
		n, err := strconv.Atoi(text)
		require.OK(f.t, err)
		if len(got) != sent || n/meters != rounds[n%meters] {
			f.t.Fatalf("want %d numbers, those of each meter in order; got %v", sent, got)
		}
		rounds[n%meters]++
	}
	if len(got) == 0 {
		f.t.Fatal("nothing has arrived")
	}
}

func onceThroughFaults(db table) {
	sent := db.throughFaults()
	var got []string
	require.OK(db.t, db.conn.QueryRow(db.t.Context(), `SELECT array_agg(payload::text ORDER BY n) FROM messages`).Scan(&got))
	db.onceAndInOrder(got, sent)
}

// Workers must fence their predecessors (databricks/iceberg-kafka-connect#200), and not each other (apache/iceberg#17376).
func TestPartitionsIntoKafka(t *testing.T) {
	f := start(t)
	address, _ := f.kafka()
	options := destination.Options{CA: f.ca}
	f.create("in", Spec{From: address, To: "topic:back", Options: options})
	f.await("in", idle)
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "in", true))
	f.create("out", Spec{From: "site/#", To: address, Options: options})
	sent := f.throughFaults()
	f.create("back", f.toReceiver("back"))
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "in", false))
	f.await("back", func(s delivery.Status) bool { return s.Delivered >= uint64(sent) })
	f.onceAndInOrder(f.payloads(), sent)
}

// Workers that have a connection must not starve the others (risingwavelabs/risingwave#11116).
func fewConnections(db table) {
	for _, name := range db.divide(4) {
		db.publish(name, "1")
	}
	db.await("out", func(s delivery.Status) bool {
		if s.State == delivery.Retrying {
			db.cfg.Runner.Maintain(db.t.Context(), time.Now())
		}
		return s.Delivered == 4
	})
	db.holds("1", "1", "1", "1")
}

func TestPartitionsActAsOneRoute(t *testing.T) {
	inThreePartitions(t, func(f *fixture, topics []string) {
		ctx := f.t.Context()
		spec := f.toReceiver("site/#")
		spec.Password = secret.New("hunter2")
		f.create("out", spec)
		f.status.Store(http.StatusPermanentRedirect)
		for _, name := range topics {
			f.publish(name, "1")
		}
		stored, err := f.records(ctx, ours)
		require.OK(t, err)
		f.await("out", func(s delivery.Status) bool {
			return s.State == delivery.Retrying && s.Lag == 3 && len(f.cfg.Runner.Head(ctx, stored[0].key, 10)) == 3
		})
		f.alerted("route.failing")
		if n, err := f.Skip(ctx, f.owner, ours, "out", 10); n != 3 || err != nil {
			f.t.Fatalf("skipped %d: %v", n, err)
		}
		f.await("out", func(s delivery.Status) bool { return s.Lag == 0 && s.Failed == 3 })
		f.alerted("route.rejected")
		f.status.Store(http.StatusOK)
		f.retry("out")
		f.await("out", func(s delivery.Status) bool { return s.Failed == 0 && s.Delivered == 3 })

		f.setPaused(true)
		for _, name := range topics {
			f.send(engine.Message{Org: ours}, name, "2")
		}
		f.stop()
		f.run(f.cfg)
		f.await("out", func(s delivery.Status) bool { return s.Lag == 3 && s.Delivered == 3 && s.Rejected == 3 })
		f.setPaused(false)
		f.await("out", idle)
		f.has("1", "1", "1", "2", "2", "2")
		if got := f.requests[0].Header.Get("Authorization"); got != "Bearer hunter2" {
			f.t.Errorf("authorization %q", got)
		}

		require.OK(t, f.Delete(ctx, f.owner, ours, "out"))
		f.cfg.Runner.Await(ctx)
		stats, err := f.engine.Stats(ctx, auth.Principal{Org: ours})
		require.OK(t, err)
		rows, err := store.Value[int](store.ForAll(ctx), f.cfg.DB, `SELECT COUNT(*) FROM route_count`)
		if rows != 0 || stats.Subscriptions != 0 || err != nil {
			f.t.Errorf("%d rows and %+v are left: %v", rows, stats, err)
		}
	})
}

func TestPartitionsFollowRightsAtOnce(t *testing.T) {
	inThreePartitions(t, func(f *fixture, topics []string) {
		ctx := f.t.Context()
		_, err := f.registry.Devices.CreateGroup(ctx, root, records.Group{Org: ours, ID: "hall"})
		require.OK(t, err)
		mine := []records.DeviceName{{Type: "meter", ID: strings.Split(topics[1], "/")[2]}}
		_, _, err = f.registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: "meter", ID: mine[0].ID})
		require.OK(t, err)
		require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, root, ours, "hall", mine, nil))
		f.owner = f.key(records.Application{Org: ours, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}})
		f.create("out", f.toReceiver("#"))
		f.publish(topics[1], "1")
		f.publish(topics[2], "2")
		f.await("out", idle)
		require.OK(t, f.registry.Devices.ChangeGroupDevices(ctx, root, ours, "hall", nil, mine))
		f.publish(topics[1], "3")
		f.await("out", idle)
		require.OK(t, f.registry.Applications.DeleteApplication(ctx, root, ours, f.owner.Principal.ID))
		f.publish(topics[1], "4")
		f.await("out", in(delivery.Denied))
		f.has("1")
	})
}

func TestPartitionsShareTheBacklogsLimit(t *testing.T) {
	inThreePartitions(t, func(f *fixture, topics []string) {
		f.limits.Store(new(quota.Defaults().With(quota.OrgQueue, 12*minBacklogShares)))
		f.create("out", Spec{From: "site/#", To: "topic:copy/{device}"})
		f.setPaused(true)
		f.publish(topics[0], numbers(0, 9)...)
		f.publish(topics[1], numbers(0, 2)...)
		f.cfg.Runner.Await(f.t.Context())
		f.await("out", func(s delivery.Status) bool { return s.Lag == 11 && s.MaxLag == 12 })
		f.alerted("route.full")
		f.publish(topics[2], numbers(0, 9)...)
		f.cfg.Runner.Await(f.t.Context())
		f.publish(topics[0], "9")
		f.publish(topics[2], "9")
		f.await("out", func(s delivery.Status) bool { return s.Lag == 12 && s.DroppedFull == 10 })
		f.setPaused(false)
		f.await("out", func(s delivery.Status) bool { return s.Delivered >= 12 })
	})
}

// inEach publishes in each partition, and waits until the route "out" has delivered that.
func (f *fixture) inEach(topics []string, payload string) delivery.Status {
	for _, name := range topics {
		f.publish(name, payload)
	}
	return f.await("out", idle)
}

// epochs returns those of the first partitions.
func (db table) epochs(partitions int) []string {
	var all []string
	require.OK(db.t, db.conn.QueryRow(db.t.Context(), `SELECT array_agg(epoch ORDER BY route COLLATE "C") FROM keepmq_routes`).Scan(&all))
	return all[:partitions]
}

// In another epoch, a batch that was committed and not yet acknowledged would be written again (apache/iceberg#17340).
func epochsOutlastALayout(db table) {
	topics := db.divide(4)
	db.stop()
	stored, err := db.records(db.t.Context(), ours)
	require.OK(db.t, err)
	// New sessions, as those of a route that is created now.
	require.OK(db.t, db.engine.Drop(db.t.Context(), auth.Principal{Org: ours, Kind: auth.System, ID: engine.RouteOwner + stored[0].key.ID}))
	db.inCluster()
	db.inEach(topics, "1")
	before := db.epochs(4)
	db.inEach(db.divide(5), "2")
	if after := db.epochs(4); !slices.Equal(after, before) {
		db.t.Errorf("the epochs %v have become %v", before, after)
	}
}

// pastARefusedTail has two partitions end their backlogs with bad messages, behind which "1" waits in a new one.
func (f *fixture) pastARefusedTail(bad string) {
	f.inCluster()
	f.setPaused(true)
	for _, name := range f.divide(2) {
		f.publish(name, bad, bad, bad, bad)
	}
	f.publish(f.divide(3)[2], "1")
	f.setPaused(false)
	stored, err := f.records(f.t.Context(), ours)
	require.OK(f.t, err)
	s := f.await("out", func(s delivery.Status) bool {
		f.transact(func(ctx context.Context, tx *store.Tx) error { // ends the workers' pauses
			_, err := f.cfg.Runner.Retry(ctx, tx, stored[0].key, "none")
			return err
		})
		return idle(s)
	})
	if s.Failed != 8 || s.Delivered != 1 || s.Dropped() != 0 {
		f.t.Errorf("status %+v", s)
	}
}

func refusedTail(db table) {
	db.pastARefusedTail("-1")
	db.holds("1")
}

func TestRefusedTailOfAnEarlierLayout(t *testing.T) {
	f := start(t)
	f.create("out", f.behind(crashes))
	f.pastARefusedTail(`"crash"`)
	f.has("1")
}

// Routes must not wait for an unreachable node one after the other, while none can be paused (emqx/emqx#17113).
func TestRoutesWaitForALeaderTogether(t *testing.T) {
	f := start(t)
	f.divide(2)
	f.create("out", f.toReceiver("site/#"))
	f.create("other", f.toReceiver("other"))
	f.inCluster()
	f.stop()
	together, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var waiting atomic.Int64
	f.dial = func(ctx context.Context, org auth.OrgID, partition int) (net.Conn, error) {
		if waiting.Add(1) == 4 {
			cancel()
		}
		<-together.Done()
		return f.leaders.Dial(ctx, org, partition)
	}
	f.run(f.cfg)
	if !errors.Is(together.Err(), context.Canceled) {
		t.Error("one route has waited for the other")
	}
}

func TestErasedDeviceStaysOutOfItsSuccessorsGroup(t *testing.T) {
	inThreePartitions(t, func(f *fixture, topics []string) {
		ctx, service := f.t.Context(), f.registry.Devices
		_, err := service.CreateGroup(ctx, root, records.Group{Org: ours, ID: "hall"})
		require.OK(t, err)
		meter := records.Device{Org: ours, Type: "meter", ID: strings.Split(topics[2], "/")[2]}
		_, _, err = service.CreateDevice(ctx, root, meter)
		require.OK(t, err)
		f.owner = f.key(records.Application{Org: ours, Role: rbac.Owner, Limited: true, Groups: []string{"hall"}})
		f.create("out", f.toReceiver("#"))
		f.setPaused(true)
		f.publish(topics[2], "1")
		_, err = service.BeginErasure(ctx, root, ours, "meter", meter.ID)
		require.OK(t, err)
		_, _, err = service.CreateDevice(ctx, root, meter)
		require.OK(t, err)
		require.OK(t, service.ChangeGroupDevices(ctx, root, ours, "hall", []records.DeviceName{{Type: "meter", ID: meter.ID}}, nil))
		f.setPaused(false)
		f.inEach(topics[2:], "2")
		f.has("2")
	})
}
