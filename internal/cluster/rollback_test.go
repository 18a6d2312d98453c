package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/replica"
)

// snapshot copies the folder of a stopped node, and returns a function that puts the copy back.
func (n *testNode) snapshot(t *testing.T) (rollBack func()) {
	t.Helper()
	saved := filepath.Join(t.TempDir(), "snapshot")
	require.OK(t, os.CopyFS(saved, os.DirFS(n.dir)))
	return func() {
		require.OK(t, os.RemoveAll(n.dir))
		require.OK(t, os.Rename(saved, n.dir))
	}
}

// write commits a value in group 1, which this node must lead.
func (n *testNode) write(t *testing.T, value string) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "a change is committed", func() error {
		l := n.leader(1)
		if l == nil {
			return errNoLeader
		}
		store := replica.WriteKV(l.Leader)
		batch := store.DB().NewBatch()
		defer batch.Close()
		require.OK(t, batch.Set([]byte("key"), []byte(value), nil))
		return store.Commit(batch)
	})
}

func (n *testNode) wantValue(t *testing.T, want string) {
	t.Helper()
	n.leaderOf(t, 1)
	got, closer, err := replica.WriteKV(n.leader(1).Leader).DB().Get([]byte("key"))
	require.OK(t, err)
	defer closer.Close()
	if string(got) != want {
		t.Errorf("the value is %q, want %q", got, want)
	}
}

// awaitRemedy waits until a node reports a rollback with a remedy.
func (n *testNode) awaitRemedy(t *testing.T, remedy string) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "the rollback is noticed", func() error {
		problems := n.Status().Problems
		for _, p := range problems {
			if strings.Contains(p.What, "has gone back in time, as after") && strings.Contains(p.Remedy, remedy) {
				return nil
			}
		}
		return fmt.Errorf("node %d reports %+v", n.ID(), problems)
	})
}

func (n *testNode) awaitRefusal(t *testing.T) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "the node serves nobody", func() error {
		if !errors.Is(n.Minority(), errRolledBack) || n.leader(Control) != nil || n.leader(1) != nil {
			return errors.New("it serves")
		}
		return nil
	})
}

// rolledBackPrimary returns a stopped primary with the value "old", and its running standby with the value "new".
func rolledBackPrimary(t *testing.T) (east, west *testNode) {
	t.Helper()
	east = found(t)
	west = addStandby(t, east, 1)[0]
	east.write(t, "old")
	require.OK(t, east.stop())
	rollBack := east.snapshot(t)
	east = east.reopen(t)
	east.write(t, "new")
	east.awaitStandby(t, 1)
	require.OK(t, east.stop())
	rollBack()
	return east, west
}

func TestPrimaryFromASnapshotYieldsToItsStandby(t *testing.T) {
	t.Parallel()
	east, west := rolledBackPrimary(t)
	lost := time.Now()
	east = east.reopen(t)
	for _, n := range []*testNode{east, west} {
		n.awaitRemedy(t, "keepmq cluster promote west")
		_, err := n.client.Drill(t.Context(), "west")
		refused(t, err, "gone back in time")
	}
	east.awaitRefusal(t)
	refused(t, east.client.Resume(t.Context()), "gone back in time")
	refused(t, east.client.Switch(t.Context(), "west"), "gone back in time")
	if complete := west.Status().Standby.Complete; complete.After(lost) {
		t.Errorf("the standby counts as complete up to %v, after the rollback at %v", complete, lost)
	}

	_, err := west.promote(t.Context(), promotionRequest{Region: "west"})
	require.OK(t, err)
	west = west.followPromotion(t)
	west.wantValue(t, "new")
	east.followPromotion(t).awaitStandby(t, 1)
}

// Both sides have the same terms, and the one that has gone back has the longer log.
func TestRollbackIsNoticedAfterThePrimaryHasGoneOn(t *testing.T) {
	t.Parallel()
	east, west := rolledBackPrimary(t)
	require.OK(t, west.stop())
	east = east.reopen(t)
	require.EventuallyOK(t, time.Minute, "the primary serves alone", func() error { return east.client.Resume(t.Context()) })
	for range 20 {
		east.write(t, "other")
	}
	west = west.reopen(t)
	west.awaitRemedy(t, "keepmq cluster promote west")
	east.awaitRefusal(t)

	// The operator wants the older data.
	require.OK(t, west.stop())
	require.EventuallyOK(t, time.Minute, "the primary serves alone", func() error { return east.client.Resume(t.Context()) })
	require.OK(t, east.client.Remove(t.Context(), "2"))
	east.wantValue(t, "other")
	require.EventuallyOK(t, time.Minute, "the organisations are told", func() error {
		if east.untoldRollback.Load() {
			return errors.New("they are not")
		}
		return nil
	})
}

func TestSnapshotFromBeforeASwitchDoesNotStopTheNewPrimary(t *testing.T) {
	t.Parallel()
	east := found(t)
	west := addStandby(t, east, 1)[0]
	require.OK(t, east.stop())
	rollBack := east.snapshot(t)
	east = east.reopen(t)
	east.switchTo(t, "west")
	require.OK(t, east.stop())
	rollBack()
	east = east.reopen(t)
	require.EventuallyOK(t, time.Minute, "the former primary is noticed", func() error {
		if !east.rolledBack.Load() && east.life.Err() == nil { // a heartbeat may reach it first, with group.ErrForgot
			return errors.New("it runs on")
		}
		return nil
	})
	west.write(t, "new")
	require.OK(t, west.Minority())
}

func TestMajorityFromSnapshotsYieldsToTheThirdNode(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	var rollBacks []func()
	for _, n := range nodes[:2] {
		require.OK(t, n.stop())
		rollBacks = append(rollBacks, n.snapshot(t))
	}
	nodes[0] = nodes[0].reopen(t)
	leader, _ := without(nodes, nodes[2].leaderOf(t, 1))
	leader.write(t, "new")
	require.OK(t, errors.Join(nodes[2].stop(), nodes[0].stop()))
	for i, rollBack := range rollBacks {
		rollBack()
		nodes[i] = nodes[i].reopen(t)
	}
	nodes[0].leaderOf(t, 1)

	third := nodes[2].reopen(t)
	third.awaitRemedy(t, "on node 3: keepmq cluster recover --lost")
	for _, n := range nodes[:2] {
		n.awaitRefusal(t)
	}
	require.OK(t, errors.Join(nodes[0].stop(), nodes[1].stop()))
	require.EventuallyOK(t, time.Minute, "the third node recovers", func() error {
		_, err := third.client.RecoverWithout(t.Context(), []string{"1", "2"})
		return err
	})
	third.wantValue(t, "new")
}

func TestSurvivorWithTheMostCompleteLogIsChosen(t *testing.T) {
	for name, logs := range map[string][2]group.Status{
		"longer":             {{Commit: 8, LastTerm: 2, Last: 8}, {Commit: 7, LastTerm: 2, Last: 9}},
		"of a later term":    {{Commit: 5, LastTerm: 2, Last: 20}, {Commit: 5, LastTerm: 3, Last: 7}},
		"an earlier release": {{Commit: 5, LastTerm: 2, Last: 5}, {Commit: 6}},
	} {
		v := view{&roster{Members: []member{{ID: 1}, {ID: 2}}}, map[uint64]*nodeObservation{}}
		for i, log := range logs {
			v.seen[uint64(i+1)] = &nodeObservation{report: report{Groups: []groupReport{{Status: log}}}}
		}
		if node, _ := v.bestReplica(Control, FirstRegion); node != 2 {
			t.Errorf("%s: node %d is chosen, want 2", name, node)
		}
	}
}
