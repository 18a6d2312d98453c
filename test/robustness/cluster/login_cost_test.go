package cluster

import (
	"flag"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

var measuredLogins = flag.Int("logins", 0, "how many devices TestLoginCost connects")

// writeTime is how long it takes until presence and the last uses of tokens are stored.
const writeTime = 21 * time.Second

// TestLoginCost logs the CPU time of a login in a cluster, relative to that on a single server.
func TestLoginCost(t *testing.T) {
	if *measuredLogins == 0 {
		t.Skip("a measurement; run it with -logins 10000")
	}
	o := options{config: "mqtt: {address: {rate: 100000, burst: 100000}}", noProxy: true}
	var alone time.Duration
	t.Run("single server", func(t *testing.T) { // its end closes the connections
		s := newServer(t, o)
		alone = s.loginCost(s.nodes)[s.nodes[0]]
	})

	s := newIdleCluster(t, o)
	control := s.leader(0)
	costs := s.loginCost(s.except(control))
	require.OK(t, expect(s.leader(0) == control, "control has moved during the measurement"))
	var sum time.Duration
	for _, cost := range costs {
		sum += cost
	}
	t.Logf("a login takes %v on one server, and %v on three nodes: %.2f times as much", alone, sum, float64(sum)/float64(alone))
	t.Logf("the leader of control has %.0f%% of that: %v", 100*float64(costs[control])/float64(sum), costs)
}

// loginCost connects new devices to some nodes. It returns each node's CPU time for a login, less that of the idle node.
func (s *site) loginCost(through []*node) map[*node]time.Duration {
	const (
		atOnce    = 64
		idleTime  = 15 * time.Second
		auditTime = 65 * time.Second // until a new server has verified its audit log
	)
	s.nodes[0].keepmq("limit", "preset", "installation", "--org", s.initial.Org)
	audited := time.After(auditTime)
	logins := s.registerFleet(*measuredLogins)
	<-audited
	idle := s.processorTimes(func() { time.Sleep(idleTime) })

	began := time.Now()
	costs := s.processorTimes(func() {
		var clients sync.WaitGroup
		for some := range slices.Chunk(logins, len(logins)/atOnce+1) {
			clients.Go(func() { s.connectDevices(some, through) })
		}
		clients.Wait()
		for i := 0; s.nodes[0].metric("keepmq_retained_messages") < len(logins); i++ {
			require.OK(s.t, expect(i < 60, "the devices' connection events are not retained"))
			time.Sleep(3 * time.Second)
		}
		time.Sleep(writeTime)
	})
	idlePeriods := float64(time.Since(began)) / float64(idleTime)
	for n := range costs {
		costs[n] -= time.Duration(float64(idle[n]) * idlePeriods)
		costs[n] /= time.Duration(len(logins))
	}
	return costs
}

// connectDevices connects one device after the other, and keeps them connected.
func (s *site) connectDevices(logins []deviceLogin, through []*node) {
	for i, login := range logins {
		p := account{Username: "use-token-auth", Password: login.Token}.as(login.ClientID)
		p.KeepAlive = 3600
		c, err := through[i%len(through)].connect(p, timeout)
		if err != nil {
			s.t.Error(err)
			return
		}
		s.t.Cleanup(func() { c.Close() })
	}
}

// processorTimes returns the CPU time that each node uses during do.
func (s *site) processorTimes(do func()) map[*node]time.Duration {
	used := map[*node]time.Duration{}
	for _, n := range s.nodes {
		used[n] = n.processorTime()
	}
	do()
	for _, n := range s.nodes {
		used[n] = n.processorTime() - used[n]
	}
	return used
}

// TestLockOfAFleet logs how soon a lock cuts off devices that the leader of control has not checked itself.
func TestLockOfAFleet(t *testing.T) {
	if *measuredLogins == 0 {
		t.Skip("a measurement; run it with -logins 5000")
	}
	s := newIdleCluster(t, options{config: "mqtt: {address: {rate: 100000, burst: 100000}}", noProxy: true})
	f := s.newFleet(false)
	f.next = "127.0.0.1:0" // their reconnects would take the CPU time of the nodes
	f.add(s.registerFleet(*measuredLogins), s.nodes...)
	time.Sleep(writeTime)
	s.nodes[0].keepmq("lock", "create", "type", "sensor", "--reason", "recalled", "--org", s.initial.Org)
	locked := time.Now()
	f.await("all are cut off", func(t tally) bool { return t.Connected == 0 })
	t.Logf("%d devices were cut off in %v", f.size, time.Since(locked))
}
