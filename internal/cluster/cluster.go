package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// Control is the number of the control group.
const Control = 0

// The size of a cluster.
const (
	MaxNodes      = 7
	DefaultGroups = 6 // of messages
	MaxGroups     = 32
)

// Config is what a Cluster is made of. All fields are required except Address, Seeds and NodeCalls.
type Config struct {
	Dir     string // made by Found or Join
	Version string
	Log     *slog.Logger
	Names   []string // under which clients reach this node
	// Address is where the other nodes reach this one. If it is empty, the recorded one stays.
	Address string
	// Seeds let nodes join without an invitation.
	Seeds *Seeds
	// Secret returns what is given to a node that joins. It is called once that node is a member.
	Secret func() ([]byte, error)
	// NodeCalls adds calls that every node answers for the others; see Nodes.
	NodeCalls func(*rpc.Mux)
	// StoreOptions returns the settings of a group's Pebble store.
	StoreOptions func(group int) *pebble.Options
	// Lead serves a group until ctx ends. It calls Offer when it is ready.
	Lead func(ctx context.Context, l *Leader) error
	// Clients counts this node's clients, by group.
	Clients func() map[int]int
}

// A Cluster is one node's part in a cluster.
type Cluster struct {
	cfg      Config
	id       uint64
	self     *identity
	roster   *rosterFile
	groups   []*group.Group
	clock    atomic.Pointer[reading]
	cutOff   atomic.Bool // missesControl has lasted
	stopping atomic.Bool // see Retire
	controls atomic.Bool // Config.Lead runs for the control group
	life     context.Context
	stop     context.CancelCauseFunc
	tasks    sync.WaitGroup

	seedPort     *seedPort
	ownSeed      atomic.Pointer[string] // see claimedAddress
	seedProblems atomic.Pointer[[]health.Problem]

	editing sync.Mutex // one change of the roster at a time

	mu      sync.Mutex // guards the fields below
	local   string     // where this node reaches its own port
	peers   map[uint64]*peer
	leading map[int]*Leader // those that have called Offer
}

// Open opens this node's replicas.
func Open(cfg Config) (_ *Cluster, err error) {
	c := &Cluster{cfg: cfg, peers: map[uint64]*peer{}, leading: map[int]*Leader{}}
	if c.self, c.roster, err = load(cfg.Dir); err != nil {
		return nil, err
	}
	c.seedPort = newSeedPort(cfg.Seeds, cfg.Log, c.seedState, c.admitCandidate)
	r := c.roster.get()
	if c.id = r.byKey(c.self.public()).ID; c.id == 0 {
		return nil, errRemoved
	}
	c.life, c.stop = context.WithCancelCause(context.Background())
	for n := range r.Groups + 1 {
		g, err := c.openGroup(n)
		if err != nil {
			return nil, errors.Join(unusable(n, err), c.Close())
		}
		c.groups = append(c.groups, g)
	}
	return c, nil
}

func unusable(group int, err error) error {
	return errs.E(errs.Unavailable, "this node's copy of group %d is unusable: %v. If that cannot be fixed, "+
		"replace the node, with an empty data folder; see: keepmq manual guides/cluster", group, err)
}

func (c *Cluster) openGroup(n int) (*group.Group, error) {
	log := c.cfg.Log.With("group", n)
	return group.Open(group.Config{Node: c.id, Dir: groupDir(c.cfg.Dir, n), Log: log,
		Open: func(dir string) (group.Machine, error) {
			if n == Control {
				return replica.OpenControl(dir, c.cfg.StoreOptions(n), c.roster, log)
			}
			return replica.OpenKV(dir, c.cfg.StoreOptions(n), log)
		},
		Send: func(m *pb.Message) bool { return c.send(n, m) },
		SendSnapshot: func(ctx context.Context, m *pb.Message, write func(io.Writer) error) error {
			return c.sendSnapshot(ctx, n, m, write)
		},
		Lead: func(ctx context.Context, l *group.Leader) error { return c.lead(ctx, n, l) },
	})
}

// Close closes a Cluster that was never run.
func (c *Cluster) Close() (err error) {
	c.stop(nil)
	for _, g := range c.groups {
		err = errors.Join(err, g.Close())
	}
	return err
}

// Run takes part in the cluster until ctx ends, hands this node's groups to others, and
// closes. ln must use the configuration from TLS.
func (c *Cluster) Run(ctx context.Context, ln net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	c.publishLocal(ln.Addr())
	c.followRoster()
	c.tasks.Go(func() { c.accept(ln) })
	c.tasks.Go(func() { c.tend(ctx) })
	c.tasks.Go(func() { c.watchSeeds(ctx) })
	c.tasks.Go(func() { c.relieveOutdated(ctx) })
	// Control stops first: it uses the message groups until it has closed.
	afterControl, controlStopped := context.WithCancel(c.life)
	defer controlStopped()
	var groups sync.WaitGroup
	for n, g := range c.groups {
		groups.Go(func() {
			until := afterControl
			if n == Control {
				until = ctx
				defer controlStopped()
			}
			if err := g.Run(until); err != nil {
				c.stop(unusable(n, err))
			}
		})
	}
	groups.Wait()
	err := context.Cause(c.life)
	c.stop(nil)
	ln.Close()
	c.tasks.Wait()
	return err
}

// ID returns this node's number.
func (c *Cluster) ID() uint64 { return c.id }

// Groups returns the number of message groups.
func (c *Cluster) Groups() int { return c.roster.get().Groups }

// Store returns the kind of database that all nodes must use.
func (c *Cluster) Store() string { return c.roster.get().Store }

// Names returns the names under which clients reach any of the nodes.
func (c *Cluster) Names() (all []string) {
	for _, m := range c.roster.get().Members {
		host, _, _ := net.SplitHostPort(m.Address)
		all = append(append(all, host), m.Names...)
	}
	return all
}

func (m member) String() string { return fmt.Sprintf("node %d (%s)", m.ID, m.Address) }
