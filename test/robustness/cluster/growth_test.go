package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

// Replicas move to new nodes and off a dead one, while the clients of the others stay connected.
func TestReplicasMoveUnderClients(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{config: "mqtt: {will_grace: 1h}"})
	h := s.populate()
	first, dying := s.nodes[0], s.nodes[1]
	h.disturb("two nodes joined", nil, func() {
		s.join()
		s.join()
		first.status("the replicas are spread", func(c health.Cluster) bool {
			return len(c.Problems) == 0 && !slices.ContainsFunc(c.Nodes, func(n health.Node) bool { return len(n.Groups) < 3 || len(n.Groups) > 4 })
		})
	})
	h.settle(s.nodes[4])

	first.refuses("must be 3 or 5", "set", "--replicas", "0")
	first.refuses("must be at least", "set", "--replace-after", "0")
	first.refuses("store or broker", "invite", "--role", "admin")
	first.cluster("set", "--replace-after", "2s")
	h.disturb("a node stayed away", dying, func() {
		dying.kill()
		first.status("others have its groups", func(c health.Cluster) bool { return slices.Equal(c.Nodes[1].Groups, []int{0}) })
	})
	s.setNodes(s.except(dying))
	h.disturb("it was removed", dying, func() {
		first.cluster("remove", fmt.Sprint(dying.id))
	})
	require.OK(t, matches(`(?s)cluster.set.*cluster.place.*from node 2 to node`, first.keepmq("audit", "export")))
	s.finish()
	s.balanceLeaders()
	require.OK(t, matches(`0 +control +\d \d \d +- +- +-`, first.cluster("verify")))
}

func TestDamagedReplicaIsReportedAndRepaired(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{})
	org, leader := s.initial.Org, s.leader(0)
	other := s.except(leader)[0]
	other.keepmq("artifact", "push", "firmware", "1", s.file("firmware", firmware), "--org", org)
	stored, err := filepath.Glob(filepath.Join(leader.data, "cluster/0/state-*/artifacts", org, "*"))
	require.OK(t, errors.Join(err, expect(len(stored) == 1, "the leader has %v", stored)))
	require.OK(t, os.WriteFile(stored[0], []byte("rotten"), 0o600))

	other.refuses(fmt.Sprintf(`0 +control +\d \d +%d `, leader.id), "verify")
	other.status("the replica is replaced", func(c health.Cluster) bool { return len(c.Problems) == 0 && c.Groups[0].Leader != leader.id })
	other.cluster("verify")
	require.OK(t, matches("cluster.damaged", other.keepmq("alert", "list", "--json", "--org", org)))
	require.OK(t, matches("cluster.repair", other.keepmq("audit", "export")))
	leader.keepmq("artifact", "pull", "firmware@1", "--out", filepath.Join(s.home, s.name()), "--org", org)
}
