package partitioned

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

const testOrg auth.OrgID = "ours00"

var (
	discard    = slog.New(slog.DiscardHandler)
	errElected = errs.E(errs.Unavailable, "injected election") // is retried
	errCrashed = errs.E(errs.Conflict, "injected crash")       // is not
)

// A fault fails one commit, before or after that is made.
type fault struct {
	err       error
	committed bool
}

// A memoryReplica is a tsdb.Replica that can fail.
type memoryReplica struct {
	db   *pebble.DB
	next atomic.Pointer[fault]
}

type quietLogger struct{ pebble.Logger }

func (quietLogger) Infof(string, ...any) {}

func newReplica(t testing.TB) *memoryReplica {
	options := tsdb.StoreOptions()
	options.FS, options.DisableWAL = vfs.NewMem(), true
	options.Logger = quietLogger{pebble.DefaultLogger}
	db, err := pebble.Open("", options)
	require.OK(t, err)
	t.Cleanup(func() { require.OK(t, db.Close()) }) // fails if a snapshot or an iterator is left
	return &memoryReplica{db: db}
}

func (r *memoryReplica) DB() *pebble.DB { return r.db }

func (r *memoryReplica) Commit(b *pebble.Batch) error {
	f := r.next.Swap(nil)
	if f != nil && !f.committed {
		return f.err
	}
	if err := b.Commit(pebble.NoSync); err != nil || f == nil {
		return err
	}
	return f.err
}

// A group is a partition with changing leaders.
type group struct {
	*memoryReplica
	partition tsdb.Partition
	deposed   atomic.Bool

	mu      sync.Mutex // guards the fields below
	server  *Server
	conns   []net.Conn
	serving sync.WaitGroup
}

func (g *group) dial(serve func(*Server, context.Context, net.Conn)) (_ net.Conn, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.server == nil {
		leading := func() bool { return !g.deposed.Load() }
		g.server, err = OpenServer(tsdb.Options{Replica: g, Partition: g.partition, Leading: leading, Log: discard})
		if err != nil {
			return nil, err
		}
	}
	near, far := linktest.Pipe()
	g.conns = append(g.conns, far)
	server := g.server
	g.serving.Go(func() { serve(server, context.Background(), far) })
	return near, nil
}

// elect ends the leader, with all that it has in memory.
func (g *group) elect() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, nc := range g.conns {
		_ = nc.Close()
	}
	g.serving.Wait()
	g.server, g.conns = nil, nil
}

// A rig is the history of a cluster.
type rig struct {
	*Database
	t        testing.TB
	ring     *keyring.Ring
	control  *memoryReplica
	groups   []*group
	mixed    atomic.Bool // there are no partitions yet
	term     atomic.Int64
	limit    tsdb.Usage
	shipment int
}

func newRing(t testing.TB) *keyring.Ring {
	ctx, dir := t.Context(), t.TempDir()
	db := dbtest.Open(t, dir)
	ring, err := keyring.Open(ctx, dir, db)
	require.OK(t, err)
	require.OK(t, db.Update(store.ForAll(ctx), func(tx *store.Tx) error { return ring.Create(ctx, tx, testOrg) }))
	return ring
}

func newRig(t testing.TB, ring *keyring.Ring, partitions, shipment int) *rig {
	r := &rig{t: t, ring: ring, control: newReplica(t), shipment: shipment, limit: tsdb.Usage{Bytes: math.MaxInt64, Channels: math.MaxInt64}}
	for i := range partitions {
		g := &group{memoryReplica: newReplica(t), partition: tsdb.Partition{Index: i, Of: partitions}}
		t.Cleanup(g.elect)
		r.groups = append(r.groups, g)
	}
	r.electControl()
	return r
}

func openStore(t testing.TB, ring *keyring.Ring, replica tsdb.Replica) *tsdb.Store {
	sealer := func(ctx context.Context, id auth.OrgID) (tsdb.Sealer, error) { return ring.Sealer(ctx, id) }
	s, err := tsdb.Open(tsdb.Options{Replica: replica, Sealer: sealer, Log: discard})
	require.OK(t, err)
	return s
}

// electControl opens another Database. The previous one stays open.
func (r *rig) electControl() {
	term := r.term.Add(1)
	d, err := Open(r.t.Context(), Config{
		Old: openStore(r.t, r.ring, r.control), Ring: r.ring, Log: discard, Scratch: r.t.TempDir(), ShipmentBytes: r.shipment,
		Dial:        func(_ context.Context, i int) (net.Conn, error) { return r.groups[i].dial((*Server).Serve) },
		Leading:     func() bool { return r.term.Load() == term },
		Quota:       func(context.Context, auth.OrgID) (int64, error) { return r.limit.Bytes, nil },
		MaxChannels: func(context.Context, auth.OrgID) (int64, error) { return r.limit.Channels, nil },
		Partitions: func() int {
			if r.mixed.Load() {
				return 0
			}
			return len(r.groups)
		},
	})
	require.OK(r.t, err)
	r.t.Cleanup(func() { require.OK(r.t, d.Close()) })
	r.Database = d
}

func nameOf(device int) tsdb.Name {
	return tsdb.Name{Source: fmt.Sprint("meter:", device), Channel: "kw"}
}

// fleet returns one reading of each of some devices.
func fleet(devices int, at int64) []tsdb.Reading {
	all := make([]tsdb.Reading, devices)
	for i := range all {
		all[i] = tsdb.Reading{Name: nameOf(i), Time: at, Arrived: at, Value: float64(at % 1009)}
	}
	return all
}

func add(t testing.TB, db tsdb.Database, readings []tsdb.Reading) []tsdb.Outcome {
	t.Helper()
	outcomes, err := db.Append(t.Context(), testOrg, readings, nil)
	require.OK(t, err)
	return outcomes
}

// restore replaces one history by a backup of another.
func restore(t testing.TB, from, into tsdb.Database) {
	t.Helper()
	_, err := from.Orgs() // connects to new leaders, for which Snapshot waits only a second
	require.OK(t, err)
	s, err := from.Snapshot()
	require.OK(t, err)
	require.OK(t, into.Import(t.Context(), testOrg, s.Export(testOrg)))
	require.OK(t, s.Close())
}
