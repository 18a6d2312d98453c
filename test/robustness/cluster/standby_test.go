package cluster

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/mqtt"
)

var (
	overWAN     = flag.Bool("wan", false, "put the regions in network namespaces, 80 ms apart; needs root")
	switches    = flag.Int("switches", 2, "how often TestRegionsSwitch switches")
	regionNodes = flag.Int("region.nodes", 1, "how many nodes each region has in the tests named Regions")
)

// flaggedRegions is newRegions as the flags ask.
func flaggedRegions(t *testing.T) *site {
	o := options{storing: *regionNodes}
	if *overWAN {
		o.wan = newWAN(t)
	}
	s, _ := newRegions(t, o, *regionNodes)
	return s
}

func TestRegionsSwitch(t *testing.T) {
	t.Parallel()
	s := flaggedRegions(t)
	s.startLoad()
	audit := s.watchAudit()

	// Without its standby, the primary serves on, shows the lag, and does not switch.
	s.cutRegions()
	s.load.rush()
	s.nodes[0].status("the lag shows", func(c health.Cluster) bool {
		x := c.Standby
		return x.Nodes[0].State == health.Unreachable && x.LagSeconds != nil && *x.LagSeconds > 1 && x.LagBytes != nil && *x.LagBytes > 0
	})
	s.nodes[0].refuses("nothing was switched: standby node .* is unreachable", "switch", "west")
	s.load.flows()
	s.healRegions()

	for i := range *switches {
		region := []string{"west", "main"}[i%2]
		s.inStep()
		s.load.rush()
		began := time.Now()
		if i%4 == 3 {
			s.interruptSwitch(region)
			time.Sleep(2 * time.Second) // for the links to break
			s.healRegions()
		}
		s.swapRegions()
		require.EventuallyOK(t, timeout, "the regions are switched", func() error {
			out, err := s.nodes[0].run("cluster", "--data", s.nodes[0].data, "switch", region)
			return expect(err == nil, "%s", out)
		})
		s.served(s.nodes...)
		t.Logf("switch %d took %v", i+1, time.Since(began).Round(time.Millisecond))
	}
	s.load.finish()
	require.OK(t, matches("from region west to main", audit()))
}

// interruptSwitch begins a switch, and cuts the link in the middle of it.
func (s *site) interruptSwitch(region string) {
	n := s.nodes[0]
	command := exec.Command(n.program, "cluster", "--data", n.data, "switch", region)
	require.OK(s.t, n.network.inside(command.Start))
	n.localStatus("the switch has begun", func(c health.Cluster) bool { return c.Region == region })
	time.Sleep(rand.N(500 * time.Millisecond))
	s.cutRegions()
	_ = command.Process.Kill() // the nodes go on without it
	_ = command.Wait()
}

// Either region can go on alone from a switch that lost the other.
func TestRegionsPromoteDuringSwitch(t *testing.T) {
	if !*overWAN {
		t.Skip("needs -wan: without a delay, the switch is over too soon")
	}
	for _, survivor := range []string{"west", "main"} {
		t.Run(survivor, func(t *testing.T) {
			s := flaggedRegions(t)
			require.OK(t, s.nodes[0].client(s.users[0].as("writer")).publish("kept", "yes", true))
			s.interruptSwitch("west")
			if survivor == "main" {
				s.swapRegions()
			}
			for _, n := range s.nodes {
				n.kill()
			}
			require.EventuallyOK(t, timeout, "the survivor is promoted", func() error {
				out, err := s.standby[0].run("cluster", "--data", s.standby[0].data, "promote", survivor, "--yes")
				return expect(err == nil, "%s", out)
			})
			s.served(s.standby...)
			value, err := s.standby[0].client(s.users[0].as("reader")).retained("kept")
			require.OK(t, errors.Join(err, matches("^yes$", value)))
		})
	}
}

func TestRegionsDisaster(t *testing.T) {
	t.Parallel()
	s := flaggedRegions(t)
	east, west, user := s.nodes[0], s.standby[0], s.users[0]
	reader := east.client(user.resuming("reader"))
	require.OK(t, reader.subscribe("numbers", 1))
	reader.Close()
	var acknowledged []time.Time
	var writing sync.WaitGroup
	writer := east.client(user.as("writer"))
	writing.Go(func() {
		for writer.publish("numbers", fmt.Sprint(len(acknowledged)), false) == nil {
			acknowledged = append(acknowledged, time.Now())
			time.Sleep(10 * time.Millisecond)
		}
	})
	early := east.newUser(user.org)
	s.inStep()
	s.cutRegions()
	late := east.newUser(user.org)
	west.localStatus("the standby advises", func(c health.Cluster) bool { return matches("cluster promote west", c.Problems) == nil })
	for _, n := range s.nodes {
		n.kill()
	}
	writing.Wait()

	west.refuses(`(?s)acknowledged up to.*revocations.*Type yes.*nothing was promoted`, "promote", "west")
	var plan struct{ Complete struct{ Messages time.Time } }
	require.OK(t, json.Unmarshal([]byte(west.cluster("promote", "west", "--dry-run", "--json")), &plan))
	s.promote("west")
	require.OK(t, west.client(early.as("writer")).publish("numbers", "end", false))
	kept := west.client(user.resuming("reader")).countNumbers(t)
	require.OK(t, expect(kept > 0 && kept < len(acknowledged), "%d of %d messages were kept", kept, len(acknowledged)))
	margin := acknowledged[kept].Sub(plan.Complete.Messages)
	require.OK(t, expect(margin > 0, "a message is missing from %v before the reported time", -margin))
	t.Logf("%d of %d messages were kept; the first missing one is from %v after the reported time", kept, len(acknowledged), margin)

	// The old region waits. If it is told not to, both serve until they meet.
	for _, n := range s.standby {
		n.start()
	}
	east.localStatus("the old region waits", func(c health.Cluster) bool { return matches("cluster resume", c.Problems) == nil })
	require.OK(t, expect(east.probe(user) != nil, "the old region serves by itself"))
	east.cluster("resume", "--yes")
	require.EventuallyOK(t, timeout, "the old region serves", func() error { return east.probe(late) })
	s.healRegions()
	west.localStatus("the old region has set its data aside", func(c health.Cluster) bool { return matches("former export", c.Problems) == nil })
	s.switchTo("main")
	require.OK(t, east.probe(early))
	require.OK(t, expect(east.probe(late) != nil, "an account from the gap is back"))
	require.OK(t, matches("cluster.promote", east.keepmq("audit", "export")))
}

// countNumbers receives 0, 1, 2 and so on until "end".
func (c *conn) countNumbers(t *testing.T) int {
	for count := 0; ; count++ {
		p, err := next[*mqtt.Publish](c)
		require.OK(t, err)
		if string(p.Payload) == "end" {
			return count
		}
		require.OK(t, expect(string(p.Payload) == fmt.Sprint(count), "received %s, want %d", p.Payload, count))
		c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	}
}

func TestStandbyOfSingleServerWithFullDisk(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can fill a disk")
	}
	t.Parallel()
	s := newServer(t, options{})
	east := s.nodes[0]
	east.refuses("lower-case letters", "invite", "--standby", "")
	require.OK(t, matches("restarted as a cluster of one", east.cluster("invite", "--standby", "west")))
	s.standby = []*node{s.invite("--standby", "west")}
	s.inStep()
	free := s.standby[0].fillDisk()
	s.served(east)
	writer := east.client(s.users[0].as("writer"))
	for i := range 100 {
		require.OK(t, writer.publish("large", fmt.Sprint(i, strings.Repeat(" ", 10_000)), true))
	}
	east.localStatus("the full disk shows", func(c health.Cluster) bool { return matches("disk of standby node 2", c.Problems) == nil })
	east.refuses("nothing was switched", "switch", "west")
	free()
	s.switchTo("west")
	value, err := s.nodes[0].client(s.users[0].as("reader")).retained("large")
	require.OK(t, errors.Join(err, matches("^99 ", value)))
}
