package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/keyremote"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/iam/rightslog"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A controlTerm is control during one leadership of a cluster's control group. It borrows its Member's folder and engine.
type controlTerm struct {
	*Node
	member     *Member
	leader     *cluster.Leader
	replica    replica.ControlWriter
	fronts     linkedFronts
	web        *inlet // connections to the HTTPS ports of all nodes, before TLS
	firstCodes firstCodes
}

// leadControl runs control until ctx ends.
func (m *Member) leadControl(ctx context.Context, l *cluster.Leader) error {
	promotion, names := m.cluster.Promotion(), m.cluster.Names()
	if err := m.folder.enterEpoch(promotion.Epoch); err != nil {
		return err
	}
	n := newNode(m.config, m.version, m.log)
	t := &controlTerm{Node: n, member: m, leader: l, replica: replica.WriteControl(l.Leader), web: newInlet(m.web.Addr)}
	t.fronts = linkedFronts{n: n, port: m.front.port, leading: l.Valid, nearest: nodeName(m.cluster.ID()), replaceable: true}
	n.front, n.cluster = &t.fronts, t
	n.health, n.control.name, n.control.peers = m.health, fmt.Sprint("node ", m.cluster.ID()), t.peers
	n.folder, n.engine, n.httpsListener = m.folder, m.partitions, t.web
	n.installation = newInstallationCheck(m.config)
	n.installation.promoted = promotion.Pending
	err := runSteps(ctx,
		n.checkFolder, t.openReplicatedDatabase, n.unlock, n.openRegistry,
		t.openStores, n.openServices, n.prepareServing, t.checkRollbackAtStart,
		n.listenHTTPS, n.bootstrap,
		func(ctx context.Context) error { return t.recoverFromPromotion(ctx, promotion) },
	)
	if err != nil {
		return errors.Join(err, n.Close())
	}
	if !m.folder.lacks(clusterEventFile) {
		t.auditClusterEvent(ctx, m.cluster.ID())
	}
	n.addLoop("the standby", t.sendHeartbeats)
	n.addLoop("the standby", func(ctx context.Context) { watchStandby(ctx, t.status, n.alertOperator, t.resolveStandbyAlerts) })
	n.addLoop("server certificates", func(ctx context.Context) { t.followNames(ctx, names) })
	n.drained = t.offer()
	m.latest.Store(n.services.Latest)
	defer m.latest.Store(nil)
	return n.run(ctx)
}

// partitionsCopied is partition.Engine.Copied.
func (m *Member) partitionsCopied(ctx context.Context) error {
	if latest := m.latest.Load(); latest != nil {
		latest.FollowPartitions(ctx)
	}
	return m.awaitMovedRecords(ctx)
}

func (t *controlTerm) openReplicatedDatabase(ctx context.Context) (err error) {
	if t.config.Store.Driver == config.Postgres {
		return t.openSharedPostgres(ctx)
	}
	t.db, err = t.replica.Database(ctx)
	if err != nil {
		return err
	}
	t.onClose(t.db.Close)
	t.fronts.applied = t.replica.DatabaseApplied
	return nil
}

// openSharedPostgres opens the database that all nodes name, if it agrees with the checkpoint that they share.
func (t *controlTerm) openSharedPostgres(ctx context.Context) error {
	files, err := t.replica.Files()
	if err != nil {
		return err
	}
	t.installation.artifacts = files.Dir()
	t.shareTail = func(checkpoint string) error {
		return files.Put(auditTailFile, int64(len(checkpoint)), strings.NewReader(checkpoint))
	}
	if err := t.checkInstallationFirst(ctx); err != nil {
		return err
	}
	return t.openPostgres(ctx, t.leader.Valid)
}

func (t *controlTerm) openStores(ctx context.Context) error {
	o := t.seriesOptions()
	o.Dir, o.Replica, o.Sealer = t.folder.path, t.replica.History(), t.readingsSealer
	old, err := tsdb.Open(o)
	if err != nil {
		return err
	}
	readings, err := t.openPartitions(old)
	if err != nil {
		return err
	}
	t.useSeries(readings)
	files, err := t.replica.Files()
	if err != nil {
		return err
	}
	t.blobs = blob.NewReplicated(files, t.ring)
	return t.useBucket(ctx)
}

func (t *controlTerm) checkRollbackAtStart(ctx context.Context) error {
	// A standby is better evidence than a backup, and an election in a running cluster must not wait to read backups.
	if t.member.started.Load() || t.HasStandby() {
		return t.recordAcceptedRollback(ctx)
	}
	return t.checkRollback(ctx)
}

// offer lets the cluster's nodes and brokers reach control.
func (t *controlTerm) offer() (withdraw func()) {
	l, hub := t.leader, t.fronts.hub
	l.Audit, l.Differs = t.auditCluster, t.alertDifference
	l.RolledBack = func(ctx context.Context) error { return t.services.Backups.RecordRollback(ctx, time.Time{}) }
	acceptWeb := t.acceptWeb()
	t.member.controlWeb.Store(t.web)
	withdrawServices := l.Offer(map[string]cluster.Handler{
		serviceHTTPS:     acceptWeb,
		serviceStartInfo: t.serveStartInfo,
		// A front redials after an error.
		serviceFront:       func(ctx context.Context, from uint64, nc net.Conn) { _ = hub.Serve(ctx, nodeName(from), nc) },
		serviceBrokerFront: func(ctx context.Context, from uint64, nc net.Conn) { _ = hub.ServeStoreless(ctx, brokerName(from), nc) },
	})
	return func() {
		t.member.controlWeb.Store(nil)
		withdrawServices()
	}
}

func (t *controlTerm) status() health.Cluster     { return t.member.cluster.Status() }
func (t *controlTerm) names() []string            { return t.member.cluster.Names() }
func (t *controlTerm) HoldNodes() (func(), error) { return t.leader.HoldMembers() }
func (t *controlTerm) HasStandby() bool           { return t.member.cluster.HasStandby() }

func (t *controlTerm) forServices() services.Cluster {
	return services.Cluster{
		Groups:        t.member.cluster,
		Settle:        func(ctx context.Context) { t.fronts.hub.Settle(ctx) },
		Recorders:     t.recordingLeaders(),
		RouteWorkers:  t.dialWorkers(serviceRoutes),
		LatestWorkers: t.dialWorkers(serviceLatest),
		TwinWorkers:   t.dialWorkers(serviceTwins),
	}
}

func (t *controlTerm) Nodes() (all []keys.Node) {
	for _, node := range t.member.cluster.Nodes() {
		all = append(all, keys.Node{Name: node.Name, Master: keyremote.Master{Dial: node.Dial}})
	}
	return all
}

func (t *controlTerm) AwaitStandby(ctx context.Context) error {
	if err := t.awaitDatabaseReplica(ctx); err != nil {
		return err
	}
	return t.member.cluster.AwaitStandby(ctx)
}

func nodeName(id uint64) string { return fmt.Sprint("node-", id) }

// followNames renews the server certificate when a node joins or changes its names.
func (t *controlTerm) followNames(ctx context.Context, known []string) {
	for sleep.For(ctx, sleep.Aligned(100*time.Millisecond)) {
		if names := t.names(); !slices.Equal(names, known) {
			known = names
			if err := t.tls.renewCertificate(ctx); err != nil && ctx.Err() == nil {
				t.log.Error("cannot add a node's names to the server certificate; retrying within ten minutes", "err", err)
			}
		}
	}
}

// auditCluster records a change that was asked for on a node's machine.
func (t *controlTerm) auditCluster(ctx context.Context, from uint64, action, target string) error {
	return t.db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		return audit.Append(ctx, tx, audit.Event{Actor: auth.Principal{Kind: auth.System, ID: nodeName(from)}, Action: action, Target: target})
	})
}

// membership is control's view of its cluster: a controlTerm, or noCluster.
type membership interface {
	keyHolders
	status() health.Cluster
	// names returns the names and addresses of all nodes, for the server certificate.
	names() []string
	forServices() services.Cluster
	// openRightsLog returns the log of changes of rights. Separate roles have none,
	// because their database can be changed offline between two runs of identity.
	openRightsLog(context.Context) *rightslog.Log
}

// keyHolders are the methods of keys.Topology that concern nodes with the master key.
type keyHolders interface {
	Nodes() []keys.Node
	HoldNodes() (release func(), err error)
	HasStandby() bool
	AwaitStandby(context.Context) error
}

// noCluster is the membership of a single server, and of separate roles.
type noCluster struct{ s *state }

func (c noCluster) Nodes() []keys.Node { return keys.Alone{Master: c.s.ring.Master()}.Nodes() }

func (noCluster) HoldNodes() (func(), error)                   { return func() {}, nil }
func (noCluster) HasStandby() bool                             { return false }
func (noCluster) AwaitStandby(context.Context) error           { return nil }
func (noCluster) status() health.Cluster                       { return health.Cluster{} }
func (noCluster) names() []string                              { return nil }
func (noCluster) forServices() services.Cluster                { return services.Cluster{} }
func (noCluster) openRightsLog(context.Context) *rightslog.Log { return nil }
