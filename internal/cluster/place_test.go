package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/replica"
)

// invite runs one more storing node.
func (n *testNode) invite(t *testing.T, options ...func(*Config)) *testNode {
	t.Helper()
	ln, dir := listen(t), t.TempDir()
	require.EventuallyOK(t, time.Minute, "a node joins", func() error {
		address, code, err := n.client.Invite(t.Context())
		if err != nil {
			return err
		}
		return Join(t.Context(), dir, address, code, Newcomer{Address: ln.Addr().String(), Store: "sqlite"}, func([]byte) error { return nil })
	})
	return runNode(t, dir, ln, options...)
}

// restart runs a stopped node again.
func (n *testNode) restart(t *testing.T) *testNode {
	t.Helper()
	ln := listen(t)
	return runNode(t, n.dir, ln, withAddress(ln.Addr().String()), withZone(n.cfg.Zone))
}

func withZone(zone string) func(*Config) { return func(c *Config) { c.Zone = zone } }

func (n *testNode) awaitStatus(t *testing.T, what string, check func(health.Cluster) bool) (s health.Cluster) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, what, func() error {
		if s = n.Status(); !check(s) {
			return fmt.Errorf("node %d sees %+v", n.ID(), s)
		}
		return nil
	})
	return s
}

func awaitHealthy(t *testing.T, nodes []*testNode) (s health.Cluster) {
	t.Helper()
	for _, n := range nodes {
		s = n.awaitStatus(t, "the cluster is healthy", func(s health.Cluster) bool { return len(s.Nodes) == len(nodes) && len(s.Problems) == 0 })
	}
	return s
}

// asLeader repeats fn with the leader of a group until it succeeds. The leader does not stop meanwhile.
func asLeader(t *testing.T, nodes []*testNode, group int, fn func(*Leader) error) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "the leader does its work", func() error {
		for _, n := range nodes {
			n.mu.Lock()
			l := n.leading[group]
			if l != nil {
				l.handlers.Add(1)
				n.mu.Unlock()
				defer l.handlers.Done()
				return fn(l)
			}
			n.mu.Unlock()
		}
		return errNoLeader
	})
}

func put(t *testing.T, nodes []*testNode, group int, key string) {
	t.Helper()
	asLeader(t, nodes, group, func(l *Leader) error {
		w := replica.WriteKV(l.Leader)
		b := w.DB().NewBatch()
		require.OK(t, b.Set([]byte(key), nil, nil))
		return w.Commit(b)
	})
}

func expectKeys(t *testing.T, nodes []*testNode, group int, keys ...string) {
	t.Helper()
	asLeader(t, nodes, group, func(l *Leader) error {
		for _, key := range keys {
			_, closer, err := replica.WriteKV(l.Leader).DB().Get([]byte(key))
			require.OK(t, err)
			require.OK(t, closer.Close())
		}
		return nil
	})
}

func TestNineNodesInThreeZones(t *testing.T) {
	nodes := []*testNode{foundWith(t, listen(t), withZone("a"))}
	var keys []string
	for i, zone := range strings.Fields("a a b b b c c c") {
		nodes = append(nodes, nodes[0].invite(t, withZone(zone)))
		keys = append(keys, fmt.Sprint(i))
		put(t, nodes, 2, keys[i])
	}
	awaitHealthy(t, nodes)
	s := nodes[0].awaitStatus(t, "every group is in every zone, and every node has one", func(s health.Cluster) bool {
		pairs := map[string]bool{}
		for _, n := range s.Nodes {
			for _, g := range n.Groups {
				pairs[fmt.Sprint(n.Zone, g)] = true
			}
		}
		return len(s.Problems) == 0 && len(pairs) == 9 && !slices.ContainsFunc(s.Nodes, func(n health.Node) bool { return len(n.Groups) == 0 })
	})
	for i, want := range []int{5, 3, 3} {
		if got := s.Groups[i].Nodes; len(got) != want {
			t.Errorf("group %d is on %v", i, got)
		}
	}
	for _, n := range nodes {
		require.EventuallyOK(t, time.Minute, "only assigned replicas stay on disk", func() error {
			folders, err := filepath.Glob(filepath.Join(n.dir, "[0-9]"))
			if len(folders) != len(n.roster.get().groupsOn(n.ID())) {
				return fmt.Errorf("there are %v", folders)
			}
			return err
		})
	}

	for _, n := range nodes[:3] { // a whole zone
		require.OK(t, n.stop())
	}
	for _, n := range nodes[3:] {
		for group := range 3 {
			n.leaderOf(t, group)
		}
	}
	expectKeys(t, nodes, 2, keys...)
}

func TestAbsentNodeIsReplacedAndComesBack(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	nodes = append(nodes, nodes[0].invite(t))
	awaitHealthy(t, nodes)
	put(t, nodes, 1, "before")
	_, err := nodes[0].client.Set(t.Context(), Settings{Replicas: 4})
	refused(t, err, "must be 3 or 5")
	_, err = nodes[0].client.Set(t.Context(), Settings{ReplaceAfter: time.Second})
	require.OK(t, err)

	absent, others := without(nodes, nodes[0].leaderOf(t, 1))
	require.OK(t, absent.stop())
	others[0].awaitStatus(t, "the others have all groups", func(s health.Cluster) bool {
		return !slices.ContainsFunc(s.Groups, func(g health.Group) bool { return len(g.Nodes) != 3 || len(g.Replicas) != 3 })
	})
	put(t, others, 1, "meanwhile")

	// It still has its old replicas, and gets new ones of the same groups.
	nodes = []*testNode{absent.restart(t), others[0], others[1]}
	require.OK(t, others[0].client.Remove(t.Context(), others[2].Address()))
	awaitHealthy(t, nodes)
	nodes[0].awaitEqual(t, 1)
	expectKeys(t, nodes, 1, "before", "meanwhile")
}

func TestRecoveryWithoutLostNodes(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"control has no majority either": 4, "control has a majority": 5} {
		t.Run(name, func(t *testing.T) {
			nodes := threeNodes(t)
			for len(nodes) < size {
				nodes = append(nodes, nodes[0].invite(t))
			}
			s := awaitHealthy(t, nodes)
			put(t, nodes, 1, "kept")
			nodes[0].awaitEqual(t, 1)
			var lost []string
			for _, id := range s.Groups[1].Nodes {
				if len(lost) < 2 && slices.Contains(s.Groups[Control].Nodes, id) {
					var gone *testNode
					gone, nodes = without(nodes, id)
					require.OK(t, gone.stop())
					lost = append(lost, fmt.Sprint(id))
				}
			}
			left := nodes[0]
			left.awaitProblem(t, "no majority")
			for _, n := range nodes {
				if len(n.roster.get().groupsOn(n.ID())) < 3 {
					refused(t, CheckRecover(n.dir), "cannot go on alone")
				}
			}
			for _, n := range nodes {
				n.awaitStatus(t, "the group has no majority", func(s health.Cluster) bool { return s.Groups[1].LacksMajority() })
			}
			require.EventuallyOK(t, time.Minute, "a removal is refused", func() error {
				if err := left.client.Remove(t.Context(), lost[0]); !strings.Contains(errs.Message(err), "no majority") {
					return fmt.Errorf("got %w", err)
				}
				return nil
			})
			left.awaitRefusedRecovery(t, "is running", fmt.Sprint(left.ID()))
			left.awaitRefusedRecovery(t, "is unreachable too", lost[0])
			require.EventuallyOK(t, time.Minute, "the recovery begins", func() error {
				_, err := left.client.RecoverWithout(t.Context(), lost)
				return err
			})
			expectKeys(t, nodes, 1, "kept")
			awaitHealthy(t, append(nodes, left.invite(t)))
			knew := func(n *testNode) bool {
				_, found := ledAfterLoss.Load(groupOfNode{n.Cluster, 1})
				return found
			}
			if !slices.ContainsFunc(nodes, knew) {
				t.Error("the group's leader has not learnt of the recovery")
			}
			left.awaitEqual(t, 1)
		})
	}
}

func (n *testNode) awaitRefusedRecovery(t *testing.T, want string, lost ...string) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "the recovery is refused", func() error {
		if _, err := n.client.RecoverWithout(t.Context(), lost); !strings.Contains(errs.Message(err), want) {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
}

func TestLostFolderOfOneReplicaIsCopiedAgain(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	put(t, nodes, 1, "kept")
	require.OK(t, nodes[2].stop())
	require.OK(t, os.RemoveAll(groupDir(nodes[2].dir, 1)))
	nodes[2] = nodes[2].restart(t)
	awaitHealthy(t, nodes)
	nodes[0].awaitEqual(t, 1)
}
