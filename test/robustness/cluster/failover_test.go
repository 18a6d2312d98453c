package cluster

import (
	"cmp"
	"flag"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/sharded"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

var (
	failoverSizes = flag.String("failover.sessions", "", "the growing sizes of the fleet in TestFailoverPause, with commas between them")
	failoverClean = flag.Bool("failover.clean", false, "gives its devices clean sessions instead of persistent ones")
	failoverKills = flag.Int("failover.kills", 3, "how often it kills the leader at each size")
)

// TestFailoverPause measures the longest wait for a PUBACK while the leader of a fleet's sessions is killed.
// They are connected to the other two nodes, or with -brokers to those.
func TestFailoverPause(t *testing.T) {
	if *failoverSizes == "" {
		t.Skip("needs -failover.sessions")
	}
	s := newFleetCluster(t, *brokerCount)
	s.partitionFleet()
	group := 1 + sharded.GroupOf(engine.PartitionOf(auth.OrgID(s.initial.Org), 0), groups)
	leader, fronts := s.leader(group), s.brokers
	if len(fronts) == 0 {
		fronts = s.except(leader)
	}
	f := s.newFleet(!*failoverClean)
	var first time.Duration
	for text := range strings.SplitSeq(*failoverSizes, ",") {
		size, err := strconv.Atoi(text)
		require.OK(t, err)
		f.add(s.registerFleet(size-f.size), fronts...)
		var waits []time.Duration
		for range *failoverKills {
			s.nodes[0].cluster("balance")
			require.OK(t, expect(s.leader(group) == leader, "%v has not got the group back", leader))
			waits = append(waits, f.longestWait(leader, group))
			leader.start()
			s.healthy()
		}
		slices.Sort(waits)
		median := waits[len(waits)/2]
		first = cmp.Or(first, median)
		t.Logf("%d sessions: the longest waits were %v; their median is %.2f of the first fleet's", size, waits, median.Seconds()/first.Seconds())
	}
}

// longestWait kills the leader of a group while the devices report in turn for twelve seconds.
func (f *fleet) longestWait(leader *node, group int) time.Duration {
	ledControl := f.leader(0) == leader
	before := f.start(round{Channel: "n", Events: int(12 * *fleetRate), Rate: *fleetRate, ResetWait: true})
	f.await("events flow", func(t tally) bool { return t.Acknowledged > before.Acknowledged+int(*fleetRate) })
	leader.kill()
	after := f.awaitAcknowledged()
	require.OK(f.t, expect(len(after.Cuts)+after.Refused == 0, "clients were disconnected or refused: %+v", after))
	f.t.Logf("%v led group %d, and control: %t; the longest wait was %v", leader, group, ledControl, after.LongestWait)
	return after.LongestWait.Round(10 * time.Millisecond)
}

// The devices report while they are spread again. As behind a load balancer, those that reconnect reach the empty node.
func TestClientsAreBalanced(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{noProxy: true})
	f := s.newFleet(true)
	f.next = s.nodes[2].mqtt
	f.add(s.registerFleet(60), s.nodes[:2]...)
	s.nodes[0].status("all are counted", func(c health.Cluster) bool { return c.Nodes[0].Clients+c.Nodes[1].Clients == f.size })

	f.start(round{Channel: "moving", Times: 5, Rate: 100})
	require.OK(t, matches(`balanced. Disconnected: (18|19|20)\. .* (18|19|20) on node 3`, s.nodes[0].cluster("balance", "--clients", "--rate", "10")))
	after := f.await("all are back", func(t tally) bool { return t.Connected == f.size && t.Acknowledged == f.sent })
	require.OK(t, expect(after.Forgotten+after.Refused == 0, "%+v", after))
	f.awaitRecorded(s.nodes[0], "moving")
	require.OK(t, matches(`"disconnected": ?0`, s.nodes[0].cluster("balance", "--clients", "--json")))
}
