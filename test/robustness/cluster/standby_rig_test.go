package cluster

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

// newRegions starts an idle cluster in the region main, and a standby west with that many nodes.
func newRegions(t *testing.T, o options, standbys int) (s *site, west []*node) {
	s = newIdleCluster(t, o)
	s.inWest, s.realDisks = true, false // the regions share no disk
	for range standbys {
		s.standby = append(s.standby, s.invite("--standby", "west"))
	}
	s.inStep()
	return s, s.standby
}

// localStatus waits until the node's own view of the cluster passes check.
func (n *node) localStatus(what string, check func(health.Cluster) bool) (c health.Cluster) {
	n.t.Helper()
	require.EventuallyOK(n.t, timeout, what, func() error {
		c = health.Cluster{}
		out, err := n.run("cluster", "--data", n.data, "status", "--json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &c)
		}
		return expect(err == nil && check(c), "%v: %s", err, out)
	})
	return c
}

// inStep waits until both regions know that the standby has everything up to now.
func (s *site) inStep() {
	s.t.Helper()
	now := time.Now()
	for _, n := range append([]*node{s.nodes[0]}, s.standby...) {
		n.localStatus("the standby is in step", func(c health.Cluster) bool {
			return c.Standby != nil && len(c.Standby.Nodes) == len(s.standby) && c.Standby.Complete.After(now) && len(c.StandbyProblems()) == 0
		})
	}
}

// swapRegions sends the clients to the standby, as a change of DNS does.
func (s *site) swapRegions() {
	former := s.nodes
	s.setNodes(s.standby)
	s.standby = former
}

// switchTo switches to the standby, which has that name.
func (s *site) switchTo(region string) {
	s.t.Helper()
	s.inStep()
	require.EventuallyOK(s.t, timeout, "the regions are switched", func() error { // it is refused while replicas move
		out, err := s.nodes[0].run("cluster", "--data", s.nodes[0].data, "switch", region)
		return expect(err == nil, "%s", out)
	})
	s.swapRegions()
	s.served(s.nodes...)
}

// promote promotes the standby after the primary was killed or cut off, and returns the command's output.
func (s *site) promote(region string) string {
	s.t.Helper()
	n := s.standby[0]
	n.localStatus("the standby misses the primary", func(c health.Cluster) bool {
		return !slices.ContainsFunc(c.Nodes, func(x health.Node) bool { return x.State != health.Unreachable })
	})
	out := n.cluster("promote", region, "--yes")
	s.swapRegions()
	s.served(s.nodes...)
	return out
}

// cutRegions silently stops all traffic between the regions, until healRegions.
func (s *site) cutRegions() {
	if s.wan != nil {
		s.wan.down.Store(true)
	}
	for _, a := range s.nodes {
		for _, b := range s.standby {
			s.proxy.cut(a, b)
			s.proxy.cut(b, a)
		}
	}
}

func (s *site) healRegions() {
	if s.wan != nil {
		s.wan.down.Store(false)
	}
	s.proxy.heal()
}
