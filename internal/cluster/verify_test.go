package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/replica"
)

// awaitEqual verifies a group until all its replicas take part. None may differ.
func (n *testNode) awaitEqual(t *testing.T, group int) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "all replicas are equal", func() error {
		v, err := n.client.Verify(t.Context(), group)
		if len(v.Damaged)+len(v.Disputed) > 0 {
			t.Fatalf("the replicas differ: %+v", v)
		}
		if err == nil && (!v.OK() || len(v.Equal) < DefaultReplicas) {
			return fmt.Errorf("got %+v", v)
		}
		return err
	})
}

// awaitRepair expects a verification to blame one node, and waits until that has a new replica.
func awaitRepair(t *testing.T, nodes []*testNode, group int, node uint64) {
	t.Helper()
	r := nodes[0].roster
	before := r.get().replicaOn(group, node).Since
	require.EventuallyOK(t, time.Minute, "the difference is found", func() error {
		v, err := nodes[0].client.Verify(t.Context(), group)
		if !slices.Equal(v.Damaged, []uint64{node}) {
			return errors.Join(err, fmt.Errorf("got %+v", v))
		}
		return nil
	})
	nodes[0].awaitStatus(t, "the replica is replaced", func(s health.Cluster) bool {
		now := r.get().replicaOn(group, node)
		return now != nil && now.Since > before && len(s.Problems) == 0
	})
	nodes[0].awaitEqual(t, group)
}

func TestDamagedLeaderIsOutvotedAndReplaced(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	put(t, nodes, 1, "kept")
	var damaged uint64
	asLeader(t, nodes, 1, func(l *Leader) error {
		damaged = l.c.ID()
		return replica.WriteKV(l.Leader).DB().Delete([]byte("kept"), pebble.NoSync)
	})
	awaitRepair(t, nodes, 1, damaged)
	expectKeys(t, nodes, 1, "kept")
}

func TestOnlyAMajorityOfAllReplicasDecides(t *testing.T) {
	for sums, want := range map[string]string{ // equal, damaged, disputed and unchecked
		"aaa":   "[1 2 3] [] [] []",
		"baa":   "[2 3] [1] [] []",
		"abc":   "[] [] [1 2 3] []",
		"a-a":   "[1 3] [] [] [2]",
		"ab-":   "[] [] [1 2] [3]",
		"a--":   "[] [] [] [1 2 3]",
		"aab--": "[] [] [1 2 3] [4 5]",
		"ababa": "[1 3 5] [2 4] [] []",
	} {
		var nodes []uint64
		taken := map[uint64]string{}
		for i, sum := range sums {
			nodes = append(nodes, uint64(i+1))
			if sum != '-' {
				taken[uint64(i+1)] = string(sum)
			}
		}
		v := compareChecksums(1, nodes, taken)
		if got := fmt.Sprint(v.Equal, v.Damaged, v.Disputed, v.Unchecked); got != want {
			t.Errorf("%s: got %s, want %s", sums, got, want)
		}
	}
}

func TestGroupsAreVerifiedWhenDue(t *testing.T) {
	t.Parallel()
	n := found(t)
	for _, g := range n.Status().Groups {
		n.leaderOf(t, g.ID)
	}
	for _, later := range []time.Duration{0, checkAgain} {
		n.leader(Control).verifyDue(t.Context(), time.Now().Add(later))
		for _, g := range n.Status().Groups {
			if g.Verified.IsZero() != (later == 0) {
				t.Errorf("after %v, group %d was verified at %v", later, g.ID, g.Verified)
			}
		}
	}
}
