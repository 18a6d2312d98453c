package sessionlink

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// When a node is expelled. A link that falls silent ends after 1.5 s, and these times add to that.
const (
	// awaitedTime is how long a node may be without a link while somebody waits for it.
	awaitedTime = 650 * time.Millisecond
	// absentTime is how long it may be without one otherwise.
	absentTime = 3 * time.Second
	// attachTime is how long a new Host waits for a node that is running.
	attachTime = 5 * time.Second

	watchEvery = 50 * time.Millisecond
	// watchLinkedEvery replaces watchEvery while all nodes have links. It is less than awaitedTime.
	watchLinkedEvery = 400 * time.Millisecond
)

// maxTransitions is how many sessions are resumed, or let go for an expelled node, at a time.
// They share commits, so it must not be small.
const maxTransitions = 2048

// Store is the engine of a group's leader.
type Store interface {
	engine.Store
	engine.Senders
	// Matching returns the persistent sessions of clients that have their own subscription to a message.
	Matching(*engine.Message) []engine.SessionID
	// EndResuming says that the sessions which nobody has claimed so far have no connection.
	EndResuming(context.Context) error
	// SetElsewhere tells the engine the usage of the partitions in other groups.
	SetElsewhere(map[auth.OrgID]engine.Usage)
}

// Wills publishes the wills of a Host's sessions. It sees every new connection and every close.
type Wills interface {
	// Claim is e.Claim. It first publishes or drops the will that the session has left.
	Claim(ctx context.Context, e engine.Router, k engine.Claim) (engine.Claimed, error)
	// Close is s.Close. It then schedules the will, which may be nil, if c keeps it.
	Close(ctx context.Context, s engine.Session, will *engine.Will, c engine.Close) error
	// Ended publishes the will of a session that the engine has ended.
	Ended(will *engine.Will)
	// Waiting returns the bytes of the wills that wait in a partition.
	Waiting(org auth.OrgID, partition int) int64
}

// A HostConfig configures a Host. All fields are required.
type HostConfig struct {
	Store Store
	Wills Wills
	// Running reports whether a node answers this one, and may have sessions to resume.
	Running func(node uint64) bool
	// Leading reports whether no other node can have become the leader yet.
	Leading func() bool
	Log     *slog.Logger
}

// A Host holds sessions in an engine for the Clients of all nodes. It is also the engine for
// everybody else, whose messages must wait for the same confirmations.
type Host struct {
	engine.Store
	cfg         HostConfig
	id          uint64
	began       time.Time
	ctx         context.Context // ends when the engine fails, or with Close
	stop        context.CancelFunc
	open        chan struct{} // closed when every node has sent its first round, or is expelled
	resumed     chan struct{} // closed after their last rounds
	recalled    sync.Map      // until then, the needs that all nodes were asked for
	spareTurn   chan struct{} // a semaphore that is held during a round that no request needs
	transitions chan struct{} // a semaphore with one entry for each running transition
	numbers     atomic.Uint64 // of the publications that come from no Client
	tenants     sync.Map      // auth.OrgID → *tenant
	waiting     sync.Map      // the *tenant values that have waiters
	retiring    atomic.Bool   // no more requests are carried out
	serving     atomic.Int64  // tenants that are carrying out requests

	attaching sync.Mutex // one attach at a time

	mu      sync.Mutex // guards the fields below, and adding to tasks
	tasks   sync.WaitGroup
	holders map[uint64]*holder // by node
}

// NewHost returns a Host for an engine that has just been opened.
func NewHost(ctx context.Context, cfg HostConfig) (*Host, error) {
	senders, err := cfg.Store.LoadSenders(ctx)
	if err != nil {
		return nil, err
	}
	h := &Host{
		Store: cfg.Store, cfg: cfg, id: newToken(), began: time.Now(), open: make(chan struct{}), resumed: make(chan struct{}),
		spareTurn: make(chan struct{}, 1), transitions: make(chan struct{}, maxTransitions), holders: map[uint64]*holder{},
	}
	h.ctx, h.stop = context.WithCancel(context.Background())
	for _, s := range senders {
		invariant.Check(h.holders[s.Node] == nil, "node %d has two tokens in the store", s.Node)
		h.holders[s.Node] = newHolder(h, s)
	}
	nodes := h.allHolders()
	h.spawn(func() { h.resumeAll(nodes) })
	h.spawn(h.watch)
	return h, nil
}

// newToken returns a random number that is not 0. It is no secret: only members reach a Host.
func newToken() uint64 { return rand.Uint64()>>16 | 1 }

// Resumed is closed when the sessions of all nodes that are left are held again.
func (h *Host) Resumed() <-chan struct{} { return h.resumed }

// Done is closed when the Host has stopped, which it does by itself if the engine fails.
func (h *Host) Done() <-chan struct{} { return h.ctx.Done() }

// Close ends all links. It leaves the sessions as they are, for the next leader. Call it before closing the engine.
func (h *Host) Close() {
	h.mu.Lock()
	h.stop()
	h.mu.Unlock()
	h.tasks.Wait()
	h.releaseWaiters()
}

// spawn runs fn in a goroutine, unless the Host has stopped.
func (h *Host) spawn(fn func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() == nil {
		h.tasks.Go(fn)
	}
}

// spawnTransition is spawn, for at most maxTransitions functions at a time. It waits for its turn.
func (h *Host) spawnTransition(fn func()) {
	select {
	case h.transitions <- struct{}{}:
	case <-h.ctx.Done():
		return
	}
	h.spawn(func() {
		fn()
		<-h.transitions
	})
}

// failed stops the Host if err says that the engine has stopped. The Clients are not told: they ask the next leader.
func (h *Host) failed(err error) bool {
	if engine.InDoubt(err) {
		h.stop()
	}
	return h.ctx.Err() != nil
}

// awaitTurn waits until the Host is open and certain to be the leader.
func (h *Host) awaitTurn(ctx context.Context) error {
	select {
	case <-h.open:
	case <-h.ctx.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	for h.ctx.Err() == nil && !h.cfg.Leading() {
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
	}
	if h.ctx.Err() != nil {
		return errMoved
	}
	return nil
}

func (h *Host) tenantOf(org auth.OrgID) *tenant {
	t, ok := h.tenants.Load(org)
	if !ok {
		t, _ = h.tenants.LoadOrStore(org, newTenant(h))
	}
	return t.(*tenant)
}

// Serve serves the Client of a node on nc until the link, ctx or the Host ends, and closes nc.
func (h *Host) Serve(ctx context.Context, node uint64, nc net.Conn) {
	h.serve(ctx, node, nc, false)
}

// ServeClients is Serve for a node that may hold only the sessions of clients. It is expelled if it claims
// one of the server's own, such as the queue of history or of a route.
func (h *Host) ServeClients(ctx context.Context, node uint64, nc net.Conn) {
	h.serve(ctx, node, nc, true)
}

func (h *Host) serve(ctx context.Context, node uint64, nc net.Conn, clientsOnly bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.ctx, cancel)()
	var attached atomic.Pointer[holder]
	listening := make(chan struct{}) // closed with the Client's first chunk: it has the answer to callAttach
	hear := sync.OnceFunc(func() { close(listening) })
	var mux rpc.Mux
	callAttach.Handle(&mux, func(_ context.Context, before attachment) (attachment, error) {
		n, err := h.attach(node, before)
		if err != nil {
			return attachment{}, err
		}
		n.clientsOnly.Store(clientsOnly)
		attached.Store(n)
		return attachment{Token: n.token, Host: h.id, MayDefer: true}, nil
	})
	noteChunk.Handle(&mux, func(c chunk) {
		if n := attached.Load(); n != nil {
			hear()
			n.receive(c)
		}
	})
	link := rpc.Open(nc, &mux)
	defer link.Wait()
	defer link.Close()
	select {
	case <-listening:
		attached.Load().serve(ctx, link)
	case <-link.Done():
	case <-ctx.Done():
	}
}

// attach returns the holder of a node: its present one if the token is valid, and otherwise a new one.
func (h *Host) attach(node uint64, before attachment) (*holder, error) {
	h.attaching.Lock()
	defer h.attaching.Unlock()
	h.mu.Lock()
	old := h.holders[node]
	h.mu.Unlock()
	if old != nil {
		// A Client that has meanwhile been attached to another leader cannot continue its stream here.
		inStep := before.Host == h.id || old.stream.received.Load() == 0
		if old.token == before.Token && inStep && old.ctx.Err() == nil {
			return old, nil
		}
		old.expel("it has started again, or given up its sessions")
	}
	n := newHolder(h, engine.Sender{Token: newToken(), Node: node})
	close(n.ready) // a new token has no sessions
	close(n.resumed)
	if err := h.cfg.Store.AddSender(h.ctx, n.token, node); err != nil {
		h.stop() // the token may be stored, and only the next Host can tell
	}
	if h.ctx.Err() != nil {
		return nil, errMoved
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	invariant.Check(h.holders[node] == nil, "node %d gets a second token", node)
	h.holders[node] = n
	return n, nil
}

func (h *Host) allHolders() []*holder {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.holders))
}

// watch expels the nodes that stay away.
func (h *Host) watch() {
	period := watchEvery
	for sleep.For(h.ctx, sleep.Aligned(period)) {
		period = watchLinkedEvery
		for _, n := range h.allHolders() {
			if !n.hasLink() {
				period = watchEvery
			}
			if n.overdue() {
				h.spawn(func() { n.expel("it does not answer") })
			}
		}
	}
}
