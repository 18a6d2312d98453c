package sessionlink

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/nettest"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

const (
	testOrg auth.OrgID = "abc123"
	timeout            = 15 * time.Second
)

var discard = slog.New(slog.DiscardHandler)

// unsealed stores messages as they are.
type unsealed struct{}

func (unsealed) Seal(dst, plain, _ []byte) []byte           { return append(dst, plain...) }
func (unsealed) Open(dst, sealed, _ []byte) ([]byte, error) { return append(dst, sealed...), nil }

// A closeLog is Wills that publish nothing, and remember how each client's session was closed.
type closeLog struct{ closes sync.Map }

func (*closeLog) Claim(ctx context.Context, e engine.Router, k engine.Claim) (engine.Claimed, error) {
	return e.Claim(ctx, k)
}

func (l *closeLog) Close(ctx context.Context, s engine.Session, will *engine.Will, c engine.Close) error {
	if will != nil {
		l.closes.Store(will.Session.Client, c)
	}
	return s.Close(ctx, c)
}

func (*closeLog) Ended(*engine.Will) {}

func (*closeLog) Waiting(auth.OrgID, int) int64 { return 0 }

// A rig is one group with three nodes. Its leader runs a real engine, and a new leader finds what that has synced.
type rig struct {
	closeLog
	t      *testing.T
	nodes  [3]*Client
	links  sync.WaitGroup
	slow   *slowStore    // for the next leader; may be nil
	loaded atomic.Uint64 // by a leader that does not serve yet

	mu     sync.Mutex // guards the fields below
	fs     *vfs.MemFS
	engine *embedded.Engine
	host   *Host // nil: there is no leader
	away   [3]bool
	conns  [3][]net.Conn
}

func inRig(t *testing.T, run func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, fs: vfs.NewCrashableMem()}
		r.lead()
		for node := range r.nodes {
			plain := remoteengine.New(func(context.Context) (net.Conn, error) {
				return r.dial(node, func(h *Host, nc net.Conn) { _ = remoteengine.Serve(h.ctx, nc, h) })
			})
			defer plain.Close()
			r.nodes[node] = NewClient(ClientConfig{
				Engine: plain, Groups: 1, GroupOf: func(engine.PartitionID) int { return 0 }, LeaderTimeout: timeout, Log: discard,
				Loaded: func(int) uint64 { return r.loaded.Load() },
				Dial: func(ctx context.Context, _ int) (net.Conn, error) {
					return r.dial(node, func(h *Host, nc net.Conn) { h.Serve(ctx, uint64(node), nc) })
				},
			})
			defer r.nodes[node].Close()
		}
		defer r.links.Wait()
		defer r.crash()
		synctest.Wait()
		run(t, r)
	})
}

var errAway = errs.E(errs.Unavailable, "no majority")

func (r *rig) dial(node int, serve func(*Host, net.Conn)) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	host := r.host
	if host == nil || r.away[node] {
		return nil, errAway
	}
	near, far := nettest.Pipe()
	r.conns[node] = append(r.conns[node], near, far)
	r.links.Go(func() { serve(host, far) })
	return near, nil
}

// cut ends a node's links. With away, it gets no new ones until the next call.
func (r *rig) cut(node int, away bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.away[node] = away
	for _, nc := range r.conns[node] {
		nc.Close()
	}
	r.conns[node] = nil
}

func (r *rig) lead() {
	e := require.Value(embedded.Open(context.Background(), embedded.Options{Dir: "data", FS: r.fs, Log: discard, Resuming: true,
		Sealer: func(context.Context, auth.OrgID) (embedded.Sealer, error) { return unsealed{}, nil }}))
	running := func(uint64) bool { return true }
	var store Store = e
	if r.slow != nil {
		r.slow.Store, store = e, r.slow
	}
	host := require.Value(NewHost(r.t.Context(), HostConfig{Store: store, Wills: r, Running: running, Leading: func() bool { return true }, Log: discard}))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.engine, r.host = e, host
}

// crash ends the leader without a word.
func (r *rig) crash() {
	r.mu.Lock()
	host, away := r.host, r.away
	r.host = nil
	r.mu.Unlock()
	if host == nil {
		return
	}
	for node := range r.nodes {
		r.cut(node, away[node])
	}
	synced := r.fs.CrashClone(vfs.CrashCloneCfg{})
	host.Close()
	if err := r.engine.Close(); err != nil {
		r.t.Error(err)
	}
	r.fs = synced
}

func (r *rig) failOver() {
	r.crash()
	r.lead()
}

// A client is a session on a node, and its sink.
type client struct {
	*engine.Signals
	engine.Claimed
	id engine.SessionID

	mu      sync.Mutex // guards the fields below
	got     []string
	skipped int
}

func (c *client) Deliver(m *engine.Message, _ engine.Delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.got = append(c.got, string(m.Payload))
}

func (c *client) Skipped(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped += n
}

func (c *client) received() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.got)
}

func (r *rig) try(node int, name string, change func(*engine.Claim)) (*client, error) {
	c := &client{Signals: engine.NewSignals(), id: engine.SessionID{Owner: auth.Principal{Org: testOrg, Kind: auth.User, ID: "u"}, Client: name}}
	k := engine.Claim{ID: c.id, Sink: c, Will: &engine.Will{Session: c.id, Message: *c.message("will", 1, name)}}
	if change != nil {
		change(&k)
	}
	c.id = k.ID
	var err error
	c.Claimed, err = r.nodes[node].Claim(r.t.Context(), k)
	return c, err
}

func lasting(k *engine.Claim) { k.Expiry = time.Hour }

// connect claims a session with a will, and subscribes with QoS 2.
func (r *rig) connect(node int, name string, change func(*engine.Claim), filters ...string) *client {
	c := require.Value(r.try(node, name, change))
	for _, f := range filters {
		require.Value(c.Session.Subscribe(r.t.Context(), []engine.Subscription{{Filter: require.Value(topic.ParseFilter(f)), QoS: 2}}))
	}
	return c
}

func (c *client) message(name string, qos byte, payload string) *engine.Message {
	return &engine.Message{Org: c.id.Owner.Org, From: c.id.Owner, Topic: require.Value(topic.ParseName(name)), QoS: qos, Payload: []byte(payload)}
}

func (c *client) publish(name string, qos byte, payload string) <-chan error {
	done := make(chan error, 1)
	c.Session.Publish(context.Background(), c.message(name, qos, payload), 0, func(err error) { done <- err })
	return done
}
