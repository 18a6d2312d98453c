// Package node builds the parts of KeepMQ and runs them in one process.
//
// It is the only package that knows all others, and the only one that opens
// sockets, each of which speaks TLS 1.2 or newer. Open creates on the first
// start what an installation needs, each step once and whole, so that an
// interrupted first start goes on where it was.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/broker/brokerlink"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/iam/geoip"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/integration/bridge"
	"github.com/keepmq/keepmq/internal/integration/compat/cloudmqtt"
	"github.com/keepmq/keepmq/internal/integration/compat/watson"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/integration/home"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/ota/deviceapi"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/pki/caremote"
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/server/api"
	"github.com/keepmq/keepmq/internal/server/backup"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/console"
	"github.com/keepmq/keepmq/internal/server/packettrace"
	"github.com/keepmq/keepmq/internal/server/queueadmin"
	"github.com/keepmq/keepmq/internal/server/services"
	"github.com/keepmq/keepmq/internal/server/tracing"
	"github.com/keepmq/keepmq/internal/server/usage"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// drainTime is how long a graceful stop may take.
const drainTime = 20 * time.Second

// A Node is a running, or ready to run, KeepMQ.
type Node struct {
	sealing bool // data of an earlier release is left to be sealed

	config     config.Config
	log        *slog.Logger
	room       []byte      // see headroom
	placed     *placement  // nil: standalone
	satellites *satellites // nil: this is not the identity role

	folder    *folder
	db        store.DB
	lost      <-chan struct{} // closed when another process has taken the state; nil: never
	ring      *keyring.Ring
	audit     *audit.Log
	ca        *ca.CA
	link      *caremote.Link // to the authority, if that is another process
	registry  *registry.Registry
	engine    *partition.Engine
	ownEngine *partition.Local // engine, unless it is placed
	broker    brokers          // ownBroker or fronts; the other one is nil
	ownBroker *broker.Broker
	fronts    *brokerlink.Hub
	homes     *home.Keeper
	bridges   *bridge.Service
	manage    *mgmt.Service
	presence  *presence.Service
	fleet     *bulk.Service
	usageLog  *usage.Service
	monitor   *connevents.Service
	latest    *lastevent.Service
	twin      *twin.Service
	trace     *packettrace.Service
	spans     *tracing.Teller // nil: nobody wants to know
	outlet    *forwarding.Service
	alerts    *alert.Service
	series    tsdb.Database
	history   *history.Service
	alarms    *alarm.Service
	queues    *queueadmin.Service
	backups   *backup.Service
	activity  *accesslog.Log
	post      *mailqueue.Post

	mailServer *mailserver.Service

	limitLog *quota.Log
	https    *http.Server
	budget   *inflight.Budget

	blobs    *blob.Store
	services services.Set

	auditTail string          // the checkpoint that was saved last
	countries *geoip.Database // nil: there is none

	renewing     sync.Mutex // one renewal of the server's certificate at a time; guards rootsWritten
	rootsWritten []byte
	version      string // the program's

	certificates  *servercert.Server
	mqttTickets   tickets
	httpsTickets  tickets
	mqttListener  net.Listener
	httpsListener net.Listener
	shared        *sharedPort   // that httpsListener is a half of; nil: it is all of its port
	mqttToo       net.Listener  // the other half
	stopping      chan struct{} // closed when Run begins to drain
	first         registry.BootstrapResult
	firstCodes    firstCodes // in a cluster
}

// Open builds everything in the data folder that c names, and opens the two
// ports. version is the program's. It does not serve yet.
func Open(ctx context.Context, c config.Config, version string, log *slog.Logger) (*Node, error) {
	return openControl(ctx, c, version, log, nil)
}

// openControl is Open. With a placement it builds no broker or engine: fronts link
// through serveFront instead.
func openControl(ctx context.Context, c config.Config, version string, log *slog.Logger, p *placement) (_ *Node, err error) {
	n := &Node{placed: p, config: c, version: version, log: log, limitLog: quota.NewLog(nil), stopping: make(chan struct{})}
	if p == nil {
		n.room = make([]byte, headroom)
		growsAt()
	} else {
		n.httpsListener = p.https // so that Close closes it after a failure too
	}
	n.mqttTickets.purpose, n.httpsTickets.purpose = "mqtt", "https"
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()
	if c.Has(config.RoleIdentity) {
		if err := n.placeIdentity(ctx); err != nil {
			return nil, err
		}
	}
	if err := n.openOffline(ctx); err != nil {
		return nil, err
	}
	if err := n.renewCertificate(ctx); err != nil {
		return nil, err
	}
	if err := n.renewTickets(ctx, time.Now()); err != nil {
		return nil, err
	}
	if err := n.openSpans(ctx, version); err != nil {
		return nil, err
	}
	if err := n.openFaces(version); err != nil {
		return nil, err
	}
	if err := n.checkRollback(ctx); err != nil {
		return nil, err
	}
	if err := n.openPorts(ctx); err != nil {
		return nil, err
	}
	if n.satellites != nil {
		n.linkRoles(ctx)
	}
	// Last, so that nothing can fail between making the first secrets and
	// handing them out.
	if n.first, err = n.registry.Bootstrap(ctx); err != nil {
		return nil, err
	}
	if n.first.Already && !n.first.SignedIn && n.replicas() == nil { // they were made, but perhaps never seen
		n.first, err = n.registry.Reissue(ctx)
	}
	return n, err
}

// openOffline loads all that is stored. It needs no network, except to reach PostgreSQL.
func (n *Node) openOffline(ctx context.Context) (err error) {
	if n.placed != nil {
		n.folder = n.placed.folder
	} else if n.folder, err = openFolder(n.config.Data); err != nil {
		return err
	}
	if !n.folder.lacks(restoreMark) {
		return errs.E(errs.Invalid, "data folder %s: a restore was interrupted; run keepmq restore again", n.folder.path)
	}
	if err := cmp.Or(n.folder.checkRole(false), n.checkStores()); err != nil {
		return err
	}
	if err := n.openState(ctx); err != nil {
		return err
	}
	return n.openCertificates(ctx)
}

// openState opens what is kept: SQL state, keys, authorities, messages.
func (n *Node) openState(ctx context.Context) (err error) {
	if err := n.openStore(ctx); err != nil {
		return err
	}
	if err := n.openRing(ctx); err != nil {
		return err
	}
	if n.audit, err = audit.Open(ctx, n.db, n.ring); err != nil {
		return err
	}
	if err := n.checkState(ctx); err != nil {
		return err
	}
	n.sealOldData(ctx)
	if err := n.openRegistry(ctx); err != nil {
		return err
	}
	if err := n.openEngine(ctx); err != nil {
		return err
	}
	if err := n.openHistory(); err != nil {
		return err
	}
	if err := n.openBlobs(ctx); err != nil {
		return err
	}
	if err := n.openBackups(ctx); err != nil {
		return err
	}
	n.recordRights(ctx)
	n.folder.reserve.Fill()
	_ = n.saveAuditTail(ctx) // tendFolder tries again, and logs why not
	return n.announceDamage(ctx)
}

// openRegistry opens the certificate authority, the registry and the alerts. It starts nothing.
func (n *Node) openRegistry(ctx context.Context) (err error) {
	if err := n.openAuthority(ctx); err != nil {
		return err
	}
	n.followDisk()
	n.config.Limits = n.config.Limits.CapSessionExpiry(n.config.MQTT.MaxSessionExpiry)
	n.ca.PublishAt(n.statusURL())
	c := registry.Config{DB: n.db, Ring: n.ring, Issuer: n.ca, Log: n.log, Limits: n.config.Limits, Domain: n.config.Domain, Names: slices.Concat(n.config.Names, n.config.TLS.ACME.Names),
		CertificatesChanged: func(ctx context.Context) error { return n.certificates.Changed(ctx) },
		OrgCreated:          func(ctx context.Context, org auth.OrgID) { n.history.Created(ctx, org) },
		TypeChanged:         n.typeChanged,
		Permitted:           n.noteRequest,
		SignedIn:            func(s people.Session, before []people.Session) { n.alerts.NoteSession(s, before) },
		Refused:             func(r refusals.NotedRefusal) { n.alerts.NoteRefusal(r) }}
	if err := n.openPost(); err != nil {
		return err
	}
	c.Post = n.post
	if err := n.fetchLists(&c); err != nil {
		return err
	}
	if err := n.connectLoginServices(&c); err != nil {
		return err
	}
	if err := n.fetchKeys(&c); err != nil {
		return err
	}
	if file := n.config.CountryDatabase; file != "" {
		if n.countries, err = geoip.Open(file); err != nil {
			return err
		}
		c.Country = n.countries.Of
	}
	c.DeleteOrgRows = incident.DeleteAll
	c.RightsLog = n.openRightsLog(ctx)
	n.registry = registry.New(c)
	n.ca.WhenFallen(n.registry.Verifier.VerifyAgain)
	if err := n.loadMailServer(ctx); err != nil {
		return err
	}
	return n.openAlerts()
}

// openFaces builds what clients and people talk to.
func (n *Node) openFaces(version string) (err error) {
	n.budget = newBudget(n.config)
	n.homes = home.New(home.Config{Engine: n.engine, Log: n.log, Orgs: n.registry.Orgs.Homes})
	n.manage = mgmt.New(mgmt.Config{DB: n.db, Devices: n.registry.Devices, Engine: n.engine, Log: n.log})
	n.presence = presence.New(presence.Config{DB: n.db, DeviceRegistry: n.registry.Devices, Log: n.log,
		Settle:  n.settle(),
		Carried: func() iter.Seq2[auth.OrgID, int64] { return n.broker.Carried() }})
	n.usageLog = usage.New(usage.Config{DB: n.db, Devices: n.registry.Devices, Log: n.log, All: n.counted, One: n.countedOf, Synced: func() engine.Tally { return n.engine.Synced() }})
	n.openMonitor()
	if err := n.openServices(); err != nil {
		return err
	}
	n.latest = lastevent.New(lastevent.Config{DB: n.db, Devices: n.registry.Devices, Engine: n.engine, Ring: n.ring, Log: n.log,
		AwaitDevices: n.history.AwaitDevices, Dial: n.dialWorkers(serviceLatest)})
	n.fleet = bulk.New(bulk.Config{
		DB: n.db, Access: n.registry.Access, Devices: n.registry.Devices, Locks: n.registry.Locks,
		Presence: n.presence, Manage: n.manage, Latest: n.latest, Inventory: n.services.Inventory, Log: n.log,
		Erase: n.services.Erasure.EraseMany, Atomically: n.registry.Atomically,
	})
	n.twin = twin.New(twin.Config{DB: n.db, Devices: n.registry.Devices, Engine: n.engine, Ring: n.ring, Log: n.log,
		AwaitDevices: n.history.AwaitDevices, Dial: n.dialWorkers(serviceTwins), Restored: n.restoredAt})
	n.trace = packettrace.New(packettrace.Config{DB: n.db, Devices: n.registry.Devices, RefusalLog: n.registry.RefusalLog, Log: n.log, Observe: n.observe})
	if err := n.openBroker(); err != nil {
		return err
	}
	if err := n.openBridges(); err != nil {
		return err
	}
	if err := n.openOutlets(); err != nil {
		return err
	}
	through, err := n.signInClient()
	if err != nil {
		return err
	}
	pages, err := console.New(console.Config{Cluster: n.clusterStatus, Services: n.services, Backups: n.backups, History: n.history, Alarms: n.alarms, Standings: n.ca.Standings, Trace: n.trace, MQTT: n.browserMQTT, Alerts: n.alerts, Bridges: n.bridges, OIDC: through, Seal: n.ring, Domain: n.config.Domain, Registry: n.registry, Engine: n.engine, Audit: n.audit, UsageLog: n.usageLog, Fleet: n.fleet, Reached: n.reached, Log: n.log, Stop: n.stopping,
		Tiles:  console.Tiles{URL: n.config.Map.Tiles, Attribution: n.config.Map.Attribution},
		Queues: n.queues, Limits: n.config.Limits, Usage: n.usage, ClientUsage: n.clientUsage, LimitEvents: n.limitEvents})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	metrics, count := n.metrics(version)
	rest := api.New(api.Config{Cluster: n.clusterStatus, Services: n.services, Registry: n.registry, Backups: n.backups, Queues: n.queues, History: n.history, Alarms: n.alarms, Fleet: n.fleet, Trace: n.trace, Span: n.spans.Request, Stop: n.stopping, Alerts: n.alerts, Bridges: n.bridges, Manage: n.manage, Audit: n.audit, Presence: n.presence, Twin: n.twin, UsageLog: n.usageLog, AuditDays: n.config.Audit.KeepDays, CA: rollover{n.ca, n}, Ready: n.ready, Log: n.log, Version: version,
		Limits: n.config.Limits, Usage: n.usage, ClientUsage: n.clientUsage, LimitEvents: n.limitEvents, Restart: n.broker.Restart, Certificates: n.certificates.Sources, Metrics: metrics})
	mux.Handle("/api/", count(rest))
	mux.Handle(link.Path, rest) // these two last for hours, and would spoil the request times
	mux.Handle("/api/v1/orgs/{org}/tunnels/{id}/stream", rest)
	mux.Handle("/metrics", rest)
	n.services.Exports.Forwarding, n.services.Exports.LastEvents = n.outlet, n.latest
	forWatson := watson.New(watson.Config{Registry: n.registry, Manage: n.manage, Presence: n.presence, Latest: n.latest, Twin: n.twin, Outlet: n.outlet, Ready: n.ready, Domain: n.config.Domain, Log: n.log})
	mux.Handle("/api/v0002", count(forWatson))
	mux.Handle("/api/v0002/", count(forWatson))
	forCloudMQTT := count(cloudmqtt.New(n.cloudMQTT()))
	mux.Handle("/cloudmqtt/", forCloudMQTT)
	mux.Handle("/api/instances", forCloudMQTT)
	mux.Handle("/api/instances/", forCloudMQTT)
	updates := deviceapi.New(deviceapi.Config{Verifier: n.registry.Verifier, Artifacts: n.services.Artifacts, Rollouts: n.services.Rollouts, Log: n.log, Conn: connOf})
	mux.Handle("/ota/", updates)
	mux.Handle("/hawkbit/", updates)
	mux.Handle("/oauth/", rest)
	mux.Handle("/.well-known/est/", rest)
	mux.Handle("/.well-known/oauth-authorization-server", rest)
	mux.Handle("/.well-known/jwks.json", rest)
	mux.Handle("GET "+securityTxtPath, securityTxt(n.config.Security))
	mux.Handle("/healthz", rest)
	mux.Handle("/readyz", rest)
	mux.Handle("/", pages)
	n.https = httpsServer(withinBudget(n.budget, api.Published(n.ca, n.log, api.Strict(mux))), n.log)
	return nil
}

// First returns what the first start created. Its secrets are there only in
// the process that created them.
func (n *Node) First() registry.BootstrapResult { return n.first }

// Rescue lets the first administrator in again who lost everything to sign in with.
// First has the codes for it then.
func (n *Node) Rescue(ctx context.Context) (err error) {
	n.first, err = n.registry.Rescue(ctx)
	return err
}

// HasEdge reports whether this machine is an edge device of its own server.
func (n *Node) HasEdge() bool { return n.config.Edge.Enabled }

// Host returns the name under which people reach the node.
func (n *Node) Host() string { return n.config.Domain }

// URL returns where people reach the console, as https://example.com:8443.
func (n *Node) URL() string {
	if u := n.config.HTTPS.URL; u != "" {
		return u
	}
	return "https://" + net.JoinHostPort(n.Host(), strconv.Itoa(n.HTTPSPort()))
}

// CAFile returns the file with the authority that clients need to trust.
func (n *Node) CAFile() string { return n.folder.join("ca.pem") }

// ready reports whether the node can do its work: keep messages, and know who
// may send them.
func (n *Node) ready(ctx context.Context) error {
	if err := n.engine.Health(); err != nil {
		return err
	}
	if n.fronts != nil {
		if err := n.fronts.Ready(); err != nil {
			return err
		}
	}
	return n.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		var one int
		return tx.QueryRowContext(ctx, `SELECT 1`).Scan(&one)
	})
}

// Run serves until ctx ends, then drains: it stops accepting, tells every
// client, and returns when all is written and closed. It is called once.
func (n *Node) Run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var parts sync.WaitGroup
	part := func(name string, run func() error) {
		parts.Go(func() {
			if err := run(); err != nil && ctx.Err() == nil {
				stop(fmt.Errorf("%s: %w", name, err))
			}
		})
	}
	// History and routes go on until the clients have gone.
	consuming, stopConsuming := context.WithCancel(context.WithoutCancel(ctx))
	defer stopConsuming()
	n.services.Deliveries.StopAfter(consuming.Done())
	n.history.Start(ctx)
	part("history", func() error { n.history.Run(consuming); return nil })
	part("alarms", func() error { n.alarms.Run(consuming); return nil })
	n.serveMQTT(ctx, part)
	n.serveHTTPS(part)
	part("state", func() error { return n.keepStore(ctx) })
	part("certificate", func() error { n.keepCertificate(ctx); return nil })
	part("server certificates", func() error { n.certificates.Run(ctx); return nil })
	part("limits", func() error { n.watchLimits(ctx); return nil })
	part("janitor", func() error { n.homes.Run(ctx); return nil })
	part("device management", func() error { n.manage.Run(ctx); return nil })
	part("services", func() error { n.services.Run(ctx); return nil })
	part("bridges", func() error { n.bridges.Run(ctx); return nil })
	part("presence", func() error { n.presence.Run(ctx); return nil })
	part("usage", func() error { n.usageLog.Run(ctx); return nil })
	part("connection monitor", func() error { n.monitor.Run(ctx); return nil })
	part("jobs with devices", func() error { n.fleet.Run(ctx); return nil })
	part("latest events", func() error { n.latest.Run(ctx); return nil })
	part("device states", func() error { n.twin.Run(ctx); return nil })
	part("traces", func() error { n.trace.Run(ctx); return nil })
	part("refusals", func() error { n.registry.Refusals.KeepRefusals(ctx); return nil })
	part("credentials", func() error { n.registry.Credentials.KeepUses(ctx); return nil })
	part("issuers' keys", func() error { n.registry.Credentials.KeepKeys(ctx); return nil })
	part("login services", func() error { n.registry.Logins.Run(ctx); return nil })
	part("revocation lists", func() error { n.registry.Authorities.KeepLists(ctx); return nil })
	part("certificates' status", func() error { n.registry.Authorities.KeepStatuses(ctx); return nil })
	part("locks", func() error { n.registry.Locks.EndLocks(ctx); return nil })
	part("unusual activity", func() error { n.alerts.Watch(ctx, n.broker.Traffic); return nil })
	part("ending certificates", func() error { n.alerts.WatchCertificates(ctx); return nil })
	part("alerts", func() error { n.alerts.Run(ctx); return nil })
	part("ended alerts", func() error { n.resolveAlerts(ctx); return nil })
	part("letters", func() error { n.post.Run(ctx); return nil })
	part("lost passwords", func() error { n.registry.People.AnswerForgotten(ctx); return nil })
	part("data folder", func() error { n.tendFolder(ctx); return nil })
	part("backups", func() error { n.backups.Run(ctx); return nil })
	part("queue warnings", func() error { n.queues.Warn(ctx); return nil })
	part("queue policy", func() error { n.queues.FollowPolicy(ctx); return nil })
	part("activity log", func() error { n.activity.Run(ctx); return nil })
	part("evidence", func() error { n.keepEvidence(ctx); return nil })
	part("cluster", func() error { return n.awaitInit(ctx) })
	part("sealing", func() error { n.keepSealing(ctx); <-ctx.Done(); return nil })
	part("audit", func() error { n.keepAudit(ctx); return nil })
	if n.replicas() != nil {
		part("standby", func() error { watchStandby(ctx, n.clusterStatus, n.alertOperator, n.resolveStandbyAlerts); return nil })
	}
	if n.link != nil {
		part("certificate authority", func() error { n.link.Run(ctx); return nil })
	}
	if n.config.Edge.Enabled {
		part("edge", func() error { n.keepEdge(ctx); return nil })
	}
	if n.fronts != nil {
		n.fronts.Admit()
	}
	<-ctx.Done()
	cause := context.Cause(ctx)
	if errors.Is(cause, context.Canceled) {
		cause = nil
	}
	close(n.stopping)
	n.log.Info("stopping: telling clients and writing what is left")
	err := errors.Join(cause, n.drain(ctx, stopConsuming))
	if n.placed != nil && n.placed.drained != nil {
		n.placed.drained()
	}
	parts.Wait()
	n.writeLast(ctx)
	return errors.Join(err, n.Close())
}

// writeLast stores what the parts still hold in memory after the last client has gone.
func (n *Node) writeLast(ctx context.Context) {
	last, stopLast := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer stopLast()
	if e := n.registry.Credentials.StoreUses(last); e != nil { // nobody connects any more
		n.log.Error("cannot store when tokens were last used", "err", e)
	}
	if e := n.presence.Close(last); e != nil {
		n.log.Error("cannot store the last disconnects and usage", "err", e)
	}
	if e := n.usageLog.Close(last); e != nil {
		n.log.Error("cannot store the last minute's usage", "err", e)
	}
	if e := n.saveStamp(last); e != nil {
		n.log.Warn("cannot note the age of the data folder", "err", e)
	}
	if e := n.activity.Write(last); e != nil {
		n.log.Error("cannot write the end of the activity log", "err", e)
	}
}

// Close closes what Open opened. Run does it by itself.
func (n *Node) Close() error {
	var err error
	if n.fronts != nil {
		err = n.fronts.Shutdown(context.Background())
	}
	if n.satellites != nil {
		err = errors.Join(err, n.satellites.close())
	}
	n.closeSpans()
	for _, l := range []net.Listener{n.mqttListener, n.httpsListener} {
		if l != nil {
			if e := l.Close(); !errors.Is(e, net.ErrClosed) {
				err = errors.Join(err, e)
			}
		}
	}
	if n.series != nil {
		err = errors.Join(err, n.series.Close())
		n.series = nil
	}
	if n.ownEngine != nil {
		err = errors.Join(err, n.ownEngine.Close())
		n.ownEngine = nil
	}
	if n.db != nil {
		err = errors.Join(err, n.db.Close())
		n.db = nil
	}
	if n.link != nil {
		err = errors.Join(err, n.link.Close())
		n.link = nil
	}
	if n.countries != nil {
		err = errors.Join(err, n.countries.Close())
		n.countries = nil
	}
	if n.folder != nil && (n.placed == nil || n.satellites != nil) {
		err = errors.Join(err, n.folder.close())
		n.folder = nil
	}
	return err
}
