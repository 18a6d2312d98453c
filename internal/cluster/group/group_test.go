package group

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/raftlog"
)

// A counter counts changes, and forgets those after the last Sync. Each change carries
// the count that its leader expected, so a lost, doubled or stale change fails the test.
type counter struct {
	node *testNode
	dir  string

	mu           sync.Mutex
	Index, Count uint64
}

func (c *counter) Apply(index uint64, change []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.node.full.Load() {
		return syscall.ENOSPC
	}
	if index > c.Index {
		if change[0] != byte(c.Count) {
			c.node.w.t.Errorf("node %d: change %d was computed from another state", c.node.id, index)
		}
		c.Index, c.Count = index, c.Count+1
	}
	return nil
}

func (c *counter) count() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Count
}

func (c *counter) Checkpoint(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, _ := json.Marshal(c)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "count"), b, 0o600)
}

func (c *counter) Sum(context.Context, uint64, func()) ([]byte, error) {
	return json.Marshal(c.count())
}

func (c *counter) Sync() error  { return c.Checkpoint(c.dir) }
func (c *counter) Close() error { return nil }

type testNode struct {
	w         *world
	id        uint64
	dir       string
	group     atomic.Pointer[Group]
	state     atomic.Pointer[counter]
	leader    atomic.Pointer[Leader]
	cut, full atomic.Bool
	ended     chan error
}

// A world is three nodes whose leader counts up, on a network that can be cut.
type world struct {
	t                         *testing.T
	nodes                     []*testNode
	acked, padding, snapshots atomic.Uint64
	heartbeats                atomic.Uint64
	delaying                  atomic.Bool // orders to take over go to delayed
	delayed                   atomic.Pointer[pb.Message]
}

func newWorld(t *testing.T) *world {
	w := &world{t: t}
	for id := range uint64(3) {
		w.nodes = append(w.nodes, &testNode{w: w, id: id + 1, dir: t.TempDir()})
	}
	require.OK(t, errors.Join(Found(w.nodes[0].dir, []uint64{1}, func(string) error { return nil }), Create(w.nodes[1].dir, 0), Create(w.nodes[2].dir, 0)))
	for _, n := range w.nodes {
		n.start()
		t.Cleanup(n.kill)
	}
	require.Eventually(t, time.Minute, "three voters", func() bool {
		w.nodes[0].group.Load().Reconcile([]uint64{1, 2, 3})
		s, _ := w.nodes[0].group.Load().Status()
		return len(s.Voters) == 3
	})
	return w
}

// progress waits until these nodes have a change from after the call.
func (w *world) progress(nodes ...*testNode) {
	w.t.Helper()
	before := w.acked.Load()
	require.Eventually(w.t, time.Minute, "progress", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testNode) bool { return n.state.Load().count() <= before+1 })
	})
	for _, n := range nodes {
		first := nodes[0].group.Load().Timeline()
		if own := n.group.Load().Timeline(); own.After != 1 || own.Compare(first) != NoRollback {
			w.t.Fatalf("node %d has the timeline %+v, and another %+v", n.id, own, first)
		}
	}
}

func (n *testNode) reach(m *pb.Message) *Group {
	if to := n.w.nodes[m.GetTo()-1]; !n.cut.Load() && !to.cut.Load() {
		return to.group.Load()
	}
	return nil
}

func (n *testNode) start() {
	g, err := Open(Config{Node: n.id, Dir: n.dir, Log: slog.New(slog.DiscardHandler), Lead: n.lead,
		Open: func(dir string) (Machine, error) {
			c := &counter{node: n, dir: dir}
			b, _ := os.ReadFile(filepath.Join(dir, "count"))
			_ = json.Unmarshal(b, c)
			n.state.Store(c)
			return c, nil
		},
		Send: func(m *pb.Message) bool {
			if m.GetType() == pb.MsgTimeoutNow && n.w.delaying.Load() {
				n.w.delayed.Store(proto.CloneOf(m))
				return true
			}
			if m.GetType() == pb.MsgHeartbeat {
				n.w.heartbeats.Add(1)
			}
			to := n.reach(m)
			if to != nil {
				to.Step(proto.CloneOf(m))
			}
			return to != nil
		},
		SendSnapshot: func(_ context.Context, m *pb.Message, write func(io.Writer) error) error {
			var b bytes.Buffer
			if to := n.reach(m); to != nil && write(&b) == nil {
				n.w.snapshots.Add(1)
				return to.ReceiveSnapshot(proto.CloneOf(m), &b)
			}
			return io.ErrClosedPipe
		}})
	require.OK(n.w.t, err)
	n.group.Store(g)
	n.ended = make(chan error, 1)
	go func() { n.ended <- g.Run(context.Background()) }()
}

func (n *testNode) kill() {
	synctest.Wait()
	if g := n.group.Swap(nil); g != nil {
		g.stop(nil)
		<-n.ended
	}
}

func (n *testNode) lead(ctx context.Context, l *Leader) error {
	w, count := n.w, l.Machine.(*counter).count()
	if count < w.acked.Load() {
		w.t.Errorf("node %d leads with %d of %d acknowledged changes", n.id, count, w.acked.Load())
	}
	for _, other := range w.nodes {
		if old := other.leader.Load(); old != nil && old.Valid() {
			w.t.Errorf("node %d leads while the lease of node %d is valid", n.id, other.id)
		}
	}
	n.leader.Store(l)
	for sleep.For(ctx, 300*time.Millisecond) && l.Propose(nil, []byte{byte(count)}, make([]byte, w.padding.Load())) == nil {
		count++
		w.acked.Store(count)
	}
	return nil
}

var seed = flag.Uint64("seed", 1, "the seed of TestRandomFaults")

func TestRandomFaults(t *testing.T) {
	random := rand.New(rand.NewPCG(*seed, 0))
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for range 120 {
			switch n := w.nodes[random.IntN(3)]; random.IntN(6) {
			case 0:
				n.kill()
				n.start()
			case 1:
				n.cut.Store(true)
			case 2:
				n.full.Store(true)
			case 3:
				n.group.Load().HandOver(n.id%3 + 1)
			default:
				for _, n := range w.nodes {
					n.cut.Store(false)
					n.full.Store(false)
				}
				w.progress(w.nodes...)
			}
			time.Sleep(time.Duration(random.Int64N(int64(3 * time.Second))))
		}
	})
}

func TestMinorityCommitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.progress(w.nodes...)
		w.nodes[0].cut.Store(true)
		began := time.Now()
		if err := w.nodes[0].leader.Load().Propose(nil); !errors.Is(err, ErrDeposed) || time.Since(began) > election {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		w.progress(w.nodes[1:]...)
	})
}

// testNode.lead checks that no two leases overlap.
func TestDelayedHandOverOverlapsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.progress(w.nodes...)
		w.delaying.Store(true)
		w.nodes[0].group.Load().HandOver(2)
		require.Eventually(t, time.Minute, "the order to take over", func() bool { return w.delayed.Load() != nil })
		w.progress(w.nodes...)
		w.nodes[0].cut.Store(true)
		w.nodes[1].group.Load().Step(w.delayed.Load())
		w.progress(w.nodes[1:]...)
	})
}

func TestCatchUpAfterCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.nodes[2].kill()
		w.padding.Store(compactSize / 2)
		w.progress(w.nodes[:2]...)
		w.padding.Store(0)
		w.progress(w.nodes[:2]...)
		before := w.snapshots.Load()
		for range 2 { // the second start is from the snapshot
			for _, n := range w.nodes {
				n.kill()
			}
			for _, n := range w.nodes {
				n.start()
			}
			w.progress(w.nodes...)
		}
		if got := w.snapshots.Load() - before; got != 1 {
			t.Errorf("%d snapshots, want 1", got)
		}
	})
}

func TestOldCopyOfFolderStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n, old := w.nodes[2], t.TempDir()
		synctest.Wait()
		require.OK(t, os.CopyFS(old, os.DirFS(n.dir)))
		w.progress(w.nodes...)
		n.kill()
		n.dir = old
		n.start()
		if err := <-n.ended; !errors.Is(err, ErrForgot) {
			t.Error(err)
		}
		n.group.Store(nil)
	})
}

func TestRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.progress(w.nodes...)
		for _, n := range w.nodes {
			n.kill()
		}
		n := w.nodes[1]
		require.OK(t, Recover([]string{n.dir}, n.id, func() error { return nil }))
		n.start()
		w.progress(n)
	})
}

// A copy of the state may include changes whose entries never arrived.
func TestRecoverContinuesAfterTheCopiedState(t *testing.T) {
	dir := t.TempDir()
	require.OK(t, Found(dir, []uint64{1, 2}, func(state string) error { return os.WriteFile(filepath.Join(state, reachFile), []byte("9"), 0o600) }))
	require.OK(t, Recover([]string{dir}, 2, func() error { return nil }))
	c, err := raftlog.Read(vfs.Default, filepath.Join(dir, logFile))
	require.OK(t, err)
	if end := c.Base.GetIndex() + uint64(len(c.Entries)); end != 9 {
		t.Errorf("the log ends at %d, want 9", end)
	}
}

func FuzzUnpack(f *testing.F) {
	for _, name := range []string{reachFile, "../escaped"} {
		var b bytes.Buffer
		require.OK(f, tar.NewWriter(&b).WriteHeader(&tar.Header{Name: name}))
		f.Add(b.Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		dir := t.TempDir()
		_ = unpack(filepath.Join(dir, "in"), bytes.NewReader(b))
		if all, _ := os.ReadDir(dir); len(all) > 1 {
			t.Errorf("unpack wrote outside its folder: %v", all)
		}
	})
}
