package cluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

// A testNode is a running node. Its leaders offer "echo", and "name", which sends the node's ID.
type testNode struct {
	*Cluster
	dir    string
	client *Client
	stop   func() error // returns what Run did
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	return ln
}

func leadForTests(ctx context.Context, l *Leader) error {
	l.Audit = func(context.Context, uint64, string, string) error { return nil }
	l.RolledBack = func(context.Context) error { return nil }
	if l.c.WentBack() {
		ledAfterLoss.Store(groupOfNode{l.c, l.Group}, nil)
	}
	withdraw := l.Offer(map[string]Handler{
		"echo": func(_ context.Context, _ uint64, nc net.Conn) { _, _ = io.Copy(nc, nc) },
		"name": func(_ context.Context, _ uint64, nc net.Conn) { _ = writeValue(nc, l.c.ID()) },
	})
	defer withdraw()
	<-ctx.Done()
	return nil
}

// ledAfterLoss has the groupOfNode values whose leader knew at its start that changes may be lost.
var ledAfterLoss sync.Map

type groupOfNode struct {
	node  *Cluster
	group int
}

// runNode runs the node in dir until it is stopped or the test ends.
func runNode(t *testing.T, dir string, ln net.Listener, options ...func(*Config)) *testNode {
	t.Helper()
	cfg := Config{
		Dir:          dir,
		Log:          slog.New(slog.DiscardHandler),
		Secret:       func() ([]byte, error) { return []byte("master key"), nil },
		StoreOptions: func(Kind) *pebble.Options { return &pebble.Options{} },
		Clients:      func() map[int]int { return nil },
		Lead:         leadForTests,
	}
	for _, set := range options {
		set(&cfg)
	}
	c, err := Open(cfg)
	require.OK(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx, tls.NewListener(ln, c.TLS())) }()
	n := &testNode{Cluster: c, dir: dir}
	n.stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	t.Cleanup(func() { _ = n.stop() })
	require.EventuallyOK(t, time.Minute, "the node answers commands", func() (err error) {
		n.client, err = Connect(t.Context(), dir)
		return err
	})
	t.Cleanup(func() { _ = n.client.Close() })
	return n
}

// found runs a cluster of one node with one message group.
func found(t *testing.T) *testNode {
	t.Helper()
	ln, dir := listen(t), t.TempDir()
	require.OK(t, Found(dir, Newcomer{Address: ln.Addr().String(), Store: "sqlite"}, 1, func(Kind, int, string) error { return nil }))
	n := runNode(t, dir, ln)
	n.leaderOf(t, Control)
	return n
}

// threeNodes runs a cluster, and waits until all nodes vote in all groups.
func threeNodes(t *testing.T) []*testNode {
	t.Helper()
	nodes := []*testNode{found(t)}
	for range 2 {
		address, code, err := nodes[0].client.Invite(t.Context())
		require.OK(t, err)
		ln, dir := listen(t), t.TempDir()
		newcomer := Newcomer{Address: ln.Addr().String(), Store: "sqlite"}
		require.OK(t, Join(t.Context(), dir, address, code, newcomer, func([]byte) error { return nil }))
		nodes = append(nodes, runNode(t, dir, ln))
		for _, n := range nodes {
			n.awaitMembers(t, len(nodes))
		}
	}
	return nodes
}

// awaitMembers waits until n sees that many nodes, all of them up.
func (n *testNode) awaitMembers(t *testing.T, count int) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "all nodes are up", func() error {
		nodes := n.Status().Nodes
		if len(nodes) != count || slices.ContainsFunc(nodes, func(x health.Node) bool { return x.State != health.Up }) {
			return fmt.Errorf("node %d sees %+v", n.ID(), nodes)
		}
		return nil
	})
}

// leaderOf returns the ID of the node that answers when n dials a group.
func (n *testNode) leaderOf(t *testing.T, group int) (id uint64) {
	t.Helper()
	require.EventuallyOK(t, time.Minute, "the group has a leader", func() error {
		nc, err := n.Dial(t.Context(), group, "name")
		if err != nil {
			return err
		}
		defer nc.Close()
		id, err = readValue[uint64](nc)
		return err
	})
	return id
}

// without returns the node with an ID, and the others.
func without(nodes []*testNode, id uint64) (*testNode, []*testNode) {
	i := slices.IndexFunc(nodes, func(n *testNode) bool { return n.ID() == id })
	return nodes[i], slices.Delete(slices.Clone(nodes), i, i+1)
}

func TestMajorityServesAndMinorityRefuses(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	first, others := without(nodes, nodes[2].leaderOf(t, 1))
	require.OK(t, first.stop())
	for _, n := range others {
		for group := range 2 {
			if n.leaderOf(t, group) == first.ID() {
				t.Errorf("node %d reaches group %d on the stopped node", n.ID(), group)
			}
		}
	}

	last := others[0]
	require.OK(t, others[1].stop())
	require.EventuallyOK(t, time.Minute, "the last node knows that it is alone", func() error {
		if last.minority() == nil || last.leader(Control) != nil || last.leader(1) != nil {
			return fmt.Errorf("its problems are %+v", last.Status().Problems)
		}
		return nil
	})
	_, err := last.Dial(t.Context(), 1, "name")
	refused(t, err, "no majority: this node reaches 1 of 3")
	_, _, err = last.client.Invite(t.Context())
	refused(t, err, "no majority")

	// The operator declares the others lost.
	require.OK(t, last.stop())
	require.OK(t, Recover(last.dir))
	alone := runNode(t, last.dir, listen(t))
	alone.awaitMembers(t, 1)
	if id := alone.leaderOf(t, 1); id != last.ID() {
		t.Errorf("after the recovery node %d leads, want %d", id, last.ID())
	}
}

func TestRemovedLeaderHandsOverAndStaysOut(t *testing.T) {
	t.Parallel()
	nodes := threeNodes(t)
	leaving, others := without(nodes, nodes[0].leaderOf(t, Control))
	require.OK(t, others[0].client.Remove(t.Context(), leaving.Address()))
	for _, n := range others {
		n.awaitMembers(t, 2)
		if n.leaderOf(t, Control) == leaving.ID() {
			t.Errorf("node %d still reaches the removed leader", n.ID())
		}
	}

	<-leaving.life.Done()
	refused(t, leaving.stop(), "was removed from its cluster")
}
