package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/cluster/sessionlink"
	"github.com/keepmq/keepmq/internal/cluster/streammux"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// replicated is what control gets from the cluster whose control group it leads.
type replicated struct {
	replica.ControlWriter
	member    *Member
	held      context.Context // ends with the leadership
	status    func() health.Cluster
	nodes     func() []cluster.Node
	holdNodes func() (release func(), err error)
}

// replicas returns nil unless n is the control of a cluster.
func (n *Node) replicas() *replicated {
	if n.placed == nil {
		return nil
	}
	return n.placed.replicas
}

func (n *Node) clusterStatus() health.Cluster {
	if r := n.replicas(); r != nil {
		return r.status()
	}
	return health.Cluster{}
}

func nodeName(id uint64) string { return fmt.Sprint("node-", id) }

// leadControl runs control until ctx ends.
func (m *Member) leadControl(ctx context.Context, l *cluster.Leader) error {
	promotion := m.cluster.Promotion()
	if err := m.folder.enterEpoch(promotion.Epoch); err != nil {
		return err
	}
	web, names := newInlet(m.web.Addr()), m.cluster.Names()
	replicas := &replicated{ControlWriter: replica.WriteControl(l.Leader), member: m, held: l.Held(),
		status: m.cluster.Status, nodes: m.cluster.Nodes, holdNodes: l.HoldMembers}
	n, err := openControl(ctx, m.config, m.version, m.log, &placement{folder: m.folder, engine: m.partitions, https: web, mqttPort: m.front.port,
		names: m.cluster.Names, leading: l.Valid, self: nodeName(m.cluster.ID()), replicas: replicas})
	if err != nil {
		return err
	}
	if err := n.recoverFromPromotion(ctx, promotion); err != nil {
		return errors.Join(err, n.Close())
	}
	if !m.folder.lacks(clusterEventFile) {
		n.auditClusterEvent(ctx, m.cluster.ID())
	}
	l.Audit, l.Differs = n.auditCluster, n.alertDifference
	l.RolledBack = func(ctx context.Context) error { return n.backups.RecordRollback(ctx, time.Time{}) }
	acceptWeb := m.openControlWeb(n, l, web)
	m.controlWeb.Store(web)
	withdraw := l.Offer(map[string]cluster.Handler{
		serviceFront:   func(ctx context.Context, from uint64, nc net.Conn) { _ = n.serveFront(ctx, nodeName(from), nc) }, // the front redials
		serviceHTTPS:   acceptWeb,
		serviceWelcome: n.serveWelcome,

		serviceBrokerFront: func(ctx context.Context, from uint64, nc net.Conn) {
			_ = n.fronts.ServeStoreless(ctx, brokerName(from), nc)
		},
	})
	following, stop := context.WithCancel(ctx)
	var follow sync.WaitGroup
	follow.Go(func() { n.followNames(following, names) })
	follow.Go(func() { n.sendHeartbeats(following) })
	n.placed.drained = func() {
		m.controlWeb.Store(nil)
		stop()
		withdraw()
		follow.Wait()
	}
	return n.Run(ctx)
}

// followNames renews the server certificate when a node joins or changes its names.
func (n *Node) followNames(ctx context.Context, known []string) {
	for sleep.For(ctx, sleep.Aligned(100*time.Millisecond)) {
		if names := n.placed.names(); !slices.Equal(names, known) {
			known = names
			if err := n.renewCertificate(ctx); err != nil && ctx.Err() == nil {
				n.log.Error("cannot add a node's names to the server certificate; retrying within ten minutes", "err", err)
			}
		}
	}
}

// auditCluster records a change that was asked for on a node's machine.
func (n *Node) auditCluster(ctx context.Context, from uint64, action, target string) error {
	return n.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return audit.Append(ctx, tx, audit.Event{Actor: auth.Principal{Kind: auth.System, ID: nodeName(from)}, Action: action, Target: target})
	})
}

// flushTime is how long an engine that stops in good order waits for other processes to get its last messages.
const flushTime = time.Second

// leadMessages runs the engine of a message group until ctx ends.
func (m *Member) leadMessages(ctx context.Context, l *cluster.Leader) error {
	o, b := m.front.engineOptions(), m.front.broker
	o.Dir, o.Replica, o.Log = m.folder.path, replica.WriteKV(l.Leader), m.log.With("group", l.Group)
	o.Now, o.ChangePart = m.cluster.Now, m.engine.ChangePart
	o.Pausing = func(id auth.OrgID, paused bool) {
		if e, adopted := m.engines.Load(l.Group); adopted {
			b.Wills().Pausing(e.(engine.Engine), id, paused)
		}
	}
	e, err := embedded.Open(ctx, o)
	if err != nil {
		return err
	}
	host, err := sessionlink.NewHost(ctx, sessionlink.HostConfig{Store: e, Wills: b.Wills(), Running: m.cluster.MayHaveClients, Leading: l.Valid, Log: o.Log})
	if err != nil {
		return errors.Join(err, e.Close())
	}
	m.engine.Set(l.Group-1, host)
	m.hosts.Store(l.Group, host)
	var links remoteengine.Links
	services := map[string]cluster.Handler{
		serviceSessions: host.Serve,
		serviceEngine:   func(ctx context.Context, _ uint64, nc net.Conn) { _ = links.Serve(ctx, nc, host) }, // the caller redials
		serviceClients:  func(_ context.Context, _ uint64, nc net.Conn) { streammux.New(nc).Run(b.ServeHandover) },

		serviceBrokerSessions: host.ServeClients,
		serviceBrokerRetained: func(ctx context.Context, _ uint64, nc net.Conn) { _ = remoteengine.ServeRetained(ctx, nc, host) },
	}
	drainWorkers := m.hostWorkers(ctx, l, services)
	withdraw := l.Offer(services)
	ctx, stop := context.WithCancel(ctx)
	var adopting sync.WaitGroup
	adopting.Go(func() {
		select {
		case <-host.Opened(): // before that, the wills of connected clients would look due
			m.engines.Store(l.Group, e)
			_ = b.Adopt(ctx, e) // it retries by itself
		case <-ctx.Done():
		}
	})
	select {
	case <-ctx.Done():
	case <-e.Failed():
	case <-host.Done():
	}
	stop()
	drainWorkers()
	adopting.Wait()
	m.hosts.Delete(l.Group)
	m.engines.Delete(l.Group)
	// Unless the leadership is lost already, messages with QoS 0 that are on their way arrive first.
	flushing, cancel := context.WithTimeout(l.Held(), flushTime)
	defer cancel()
	host.Retire(flushing)
	host.Close()
	if flushing.Err() == nil {
		links.Retire(flushing)
	}
	m.engine.Set(l.Group-1, nil)
	b.Release(func(org auth.OrgID) bool { return m.groupOf(org) == l.Group })
	withdraw()
	return e.Close()
}
