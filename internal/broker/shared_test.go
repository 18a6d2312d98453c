package broker

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/nettest"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/cluster/sessionlink"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// sharing runs a test with two brokers of a cluster. The first has the engine.
func sharing(t *testing.T, run func(t *testing.T, leader, other *world)) {
	sharingThrough(t, partition.New, run)
}

// sharingThrough is sharing with a layer between each broker and its link to the engine.
func sharingThrough(t *testing.T, layer func(engine.Store) *partition.Engine, run func(t *testing.T, leader, other *world)) {
	synctest.Test(t, func(t *testing.T) {
		store, log := remotetest.Open(t).Store, slog.New(slog.DiscardHandler)
		var host *sessionlink.Host
		var links sync.WaitGroup
		hosted := make(chan struct{})
		t.Cleanup(func() {
			host.Close()
			links.Wait()
		})
		nodes := []*world{newBubble(t), newBubble(t)}
		for i, w := range nodes {
			sessions := sessionlink.NewClient(sessionlink.ClientConfig{
				Engine: store, Groups: 1, GroupOf: func(engine.PartitionID) int { return 0 }, LeaderTimeout: MaxPause, Log: log,
				Loaded: func(int) uint64 { return 0 },
				Dial: func(ctx context.Context, _ int) (net.Conn, error) {
					<-hosted
					near, far := nettest.Pipe()
					links.Go(func() { host.Serve(ctx, uint64(i), far) })
					return near, nil
				}})
			t.Cleanup(func() { _ = sessions.Close() })
			w.dir, w.eng = nodes[0].dir, layer(sessions)
			w.serve(func(c *Config) {
				graceful(c)
				c.Shared, c.Local = true, func(engine.PartitionID) bool { return i == 0 }
			})
		}
		var err error
		host, err = sessionlink.NewHost(t.Context(), sessionlink.HostConfig{
			Store: store, Wills: nodes[0].b.Wills(), Running: func(uint64) bool { return true }, Leading: func() bool { return true }, Log: log,
		})
		require.OK(t, err)
		close(hosted)
		synctest.Wait()
		run(t, nodes[0], nodes[1])
	})
}

// Wills behave as on one server, wherever their clients come back.
func TestWillsAcrossBrokers(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		watcher := other.connect(mqtt.V5, "watcher", nil)
		watcher.sub("#", 0)
		other.connect(mqtt.V5, "c", willed(0)).bye()
		other.connect(mqtt.V5, "c", willed(0)).cut()
		watcher.receive("will", "gone")

		// After a takeover, the will precedes the new connection's first message.
		first := other.connect(mqtt.V5, "c", willed(0))
		second := leader.connect(mqtt.V5, "c", willed(10))
		second.publish("status", "online")
		if code := first.closed(); code != mqtt.SessionTakenOver {
			t.Errorf("ended with %v", code)
		}
		watcher.receive("will", "gone")
		watcher.receive("status", "online")
		if n := leader.b.metrics.takeovers.Load(); n != 1 {
			t.Errorf("%d takeovers were counted", n)
		}

		second.cut()
		time.Sleep(9 * time.Second)
		third := other.connect(mqtt.V5, "c", willed(10, func(p *mqtt.Connect) { p.CleanStart = false }))
		time.Sleep(5 * time.Second)
		watcher.silent()
		third.cut()
		left := time.Now()
		watcher.receive("will", "gone")
		watcher.came(left.Add(10 * time.Second))
	})
}

func TestGraceAcrossBrokers(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		watcher := leader.connect(mqtt.V5, "watcher", nil)
		watcher.sub("will", 0)
		other.connect(mqtt.V311, "back", willOf("back"))
		other.connect(mqtt.V311, "away", willOf("away"))
		stopped := time.Now()
		other.b.Drain(t.Context(), 0)
		time.Sleep(time.Second)
		leader.connect(mqtt.V311, "back", willOf("back"))
		watcher.receive("will", "away")
		watcher.came(stopped.Add(testGrace))
		watcher.silent()
	})
}

// The clients of all brokers together get an organisation's connections and its rate.
func TestLimitsAcrossBrokers(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		leader.dir.setLimits(testOrg, "", quota.Limits{}.With(quota.OrgConnections, 2).With(quota.OrgMessageRate, 10))
		first, second := leader.connect(mqtt.V5, "first", nil), other.connect(mqtt.V5, "second", nil)
		if _, ack := other.try(hello(mqtt.V5, "third", nil)); ack.Code != mqtt.QuotaExceeded {
			t.Errorf("a third connection: %v", ack.Code)
		}
		began := time.Now()
		for range 60 {
			first.publish("a", "x")
			other.b.Charge(leader.b.Spent())
			second.publish("a", "x")
			leader.b.Charge(other.b.Spent())
		}
		if took := time.Since(began).Round(time.Second); took != 12*time.Second-quota.BurstTime {
			t.Errorf("120 messages took %v", took)
		}
	})
}
