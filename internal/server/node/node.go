// Package node builds the parts of KeepMQ and runs them in one process.
//
// It is the only package that knows all others, and the only one that opens
// sockets, each of which speaks TLS 1.2 or newer. Open creates on the first
// start what an installation needs, each step once and whole, so that an
// interrupted first start goes on where it was.
//
// # Parts
//
// A server has three parts:
//
//   - Control has the SQL database, the API, the console and the services. It is a Node, on top of a state.
//   - A front has the connections of clients. Control sees all fronts as one frontPart.
//   - The store has messages and readings. Control sees it as stores.
//
// Each way of running has a constructor that wires them, as a list of steps:
//
//	                control                 front                      store
//	single server   openSingle              ownFront                   in control's folder
//	separate roles  openIdentity            Role.openBroker            Role.openBroker, Role.openHistory
//	cluster node    Member.leadControl      OpenMember                 Member.leadMessages, Member.leadHistory
//	broker          none                    OpenMember                 none
//
// A constructor gives the Node its frontPart, its stores and its membership, and adds the tasks that only this way
// of running needs. Whatever a step opens, it registers with onClose, so a failed start closes just that.
package node

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keepmq/keepmq/internal/base/inflight"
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
	"github.com/keepmq/keepmq/internal/integration/localnet"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/operations/usage"
	"github.com/keepmq/keepmq/internal/ota/deviceapi"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/selfcheck"
	"github.com/keepmq/keepmq/internal/server/tracing"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/web/api"
	"github.com/keepmq/keepmq/internal/web/console"
)

// drainTime is how long a graceful stop may take.
const drainTime = 20 * time.Second

// A Node is control, running or ready to run, with its view of the other parts.
type Node struct {
	*state
	stores
	front   frontPart
	cluster membership
	tls     portTLS
	control controlHealth
	version string // the program's
	room    []byte // see headroom

	// A constructor may set these.
	tasks     []task
	loops     []loop
	drained   func() // called by Run when clients and requests have gone
	openPlace func(context.Context, place.Access) (place.Place, error)

	registry *registry.Registry
	broker   brokers // of front
	warnings queueadmin.Warnings
	gauges   prometheus.Registerer
	homes    *home.Keeper
	bridges  *bridge.Service
	manage   *mgmt.Service
	presence *presence.Service
	fleet    *bulk.Service
	usageLog *usage.Service
	monitor  *connevents.Service
	latest   *lastevent.Service
	twin     *twin.Service
	trace    *packettrace.Service
	spans    *tracing.Teller // nil: nobody wants to know
	outlet   *forwarding.Service
	alerts   *alert.Service
	history  *history.Service
	alarms   *alarm.Service
	queues   *queueadmin.Service
	backups  *backup.Service
	activity *accesslog.Log
	post     *mailqueue.Post

	mailServer *mailserver.Service
	networks   *localnet.List // where routes and login services may connect to

	limitLog *quota.Log
	https    *http.Server
	budget   *inflight.Budget

	services services.Set

	countries *geoip.Database // nil: there is none

	replicaLogins atomic.Uint64 // see noteAdmitted

	httpsListener net.Listener
	shared        *sharedPort   // that httpsListener is a half of; nil: it is all of its port
	stopping      chan struct{} // closed when Run begins to drain
	first         registry.BootstrapResult
}

// Open builds everything in the data folder that c names, and opens the two
// ports. version is the program's. It does not serve yet.
func Open(ctx context.Context, c config.Config, version string, log *slog.Logger) (*Node, error) {
	n := newNode(c, version, log)
	n.room = make([]byte, headroom)
	growsAt()
	open := openSingle
	if c.Has(config.RoleIdentity) {
		open = openIdentity
	}
	if err := open(ctx, n); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	watchFolder(n.health, n.folder, true)
	n.addTask("cluster", n.awaitInit)
	return n, nil
}

// newNode returns a Node outside a cluster, which has opened nothing yet.
func newNode(c config.Config, version string, log *slog.Logger) *Node {
	s := &state{config: c, log: log, health: selfcheck.NewMonitor(log)}
	return &Node{
		state:     s,
		stores:    stores{state: s},
		cluster:   noCluster{s},
		tls:       portTLS{state: s, mqttTickets: tickets{purpose: "mqtt"}, httpsTickets: tickets{purpose: "https"}},
		version:   version,
		drained:   func() {},
		openPlace: place.Open,
		warnings:  queueadmin.NewWarnings(),
		limitLog:  quota.NewLog(nil),
		stopping:  make(chan struct{}),
	}
}

// openOnStores builds the services that work on the stores. It needs no network, except to reach PostgreSQL.
func (n *Node) openOnStores(ctx context.Context) error {
	n.queues = &queueadmin.Service{
		DB: n.db, Access: n.registry.Access, OrgLimits: n.registry.Limits, Verifier: n.registry.Verifier,
		Engine: n.engine, Alerts: n.alerts, Warnings: n.warnings, Limits: n.config.Limits, Log: n.log,
	}
	n.openHistory()
	if err := n.openBackups(ctx); err != nil {
		return err
	}
	n.recordRights(ctx)
	n.folder.reserve.Fill()
	_ = n.saveAuditTail(ctx) // tendFolder tries again, and logs why not
	n.alertDamage = n.alerts.RaiseDamage
	return runSteps(ctx, n.announceDamage, n.tls.openCertificates)
}

// prepareServing builds all that is left before the ports open.
func (n *Node) prepareServing(ctx context.Context) error {
	renewTickets := func(ctx context.Context) error { return n.tls.renewTickets(ctx, time.Now()) }
	return runSteps(ctx, n.tls.renewCertificate, renewTickets, n.openSpans, n.openFaces, n.openHeartbeat)
}

// bootstrap creates what a new installation needs. It comes last, so that nothing can fail between
// making the first secrets and handing them out.
func (n *Node) bootstrap(ctx context.Context) (err error) {
	n.first, err = n.registry.Bootstrap(ctx)
	return err
}

// reissueCodes replaces first secrets that were made, but perhaps never seen. In a cluster, serveWelcome does that.
func (n *Node) reissueCodes(ctx context.Context) (err error) {
	if n.first.Already && !n.first.SignedIn {
		n.first, err = n.registry.Reissue(ctx)
	}
	return err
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
		CertificatesChanged: func(ctx context.Context) error { return n.tls.certificates.Changed(ctx) },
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
		n.onClose(n.countries.Close)
		c.Country = n.countries.Of
	}
	c.DeleteOrgRows = incident.DeleteAll
	c.RightsLog = n.cluster.openRightsLog(ctx)
	n.registry = registry.New(c)
	n.tls.registry, n.tls.moreNames = n.registry, n.cluster.names
	n.ca.WhenFallen(n.registry.Verifier.VerifyAgain)
	if err := n.loadMailServer(ctx); err != nil {
		return err
	}
	return n.openAlerts()
}

// openFaces builds what clients and people talk to.
func (n *Node) openFaces(ctx context.Context) (err error) {
	n.budget = newBudget(n.config)
	n.homes = home.New(home.Config{Engine: n.engine, Log: n.log, Orgs: n.registry.Orgs.Homes, Roots: n.registry.Users.HomeRoots})
	n.manage = mgmt.New(mgmt.Config{DB: n.db, Devices: n.registry.Devices, Engine: n.engine, Log: n.log,
		Dropped: n.alerts.NoteDrop})
	n.presence = presence.New(presence.Config{DB: n.db, DeviceRegistry: n.registry.Devices, Log: n.log,
		Settle:  n.cluster.settle(),
		Carried: func() iter.Seq2[auth.OrgID, int64] { return n.broker.Carried() }})
	n.usageLog = usage.New(usage.Config{DB: n.db, Devices: n.registry.Devices, Log: n.log, All: n.counted, One: n.countedOf, Synced: func() engine.Tally { return n.engine.Synced() }})
	n.openMonitor()
	if err := n.openServices(ctx); err != nil {
		return err
	}
	n.latest = lastevent.New(lastevent.Config{DB: n.db, Devices: n.registry.Devices, Engine: n.engine, Ring: n.ring, Log: n.log,
		AwaitDevices: n.history.AwaitDevices, Dial: n.cluster.dialWorkers(serviceLatest)})
	n.fleet = bulk.New(bulk.Config{
		DB: n.db, Access: n.registry.Access, Devices: n.registry.Devices, Locks: n.registry.Locks,
		Presence: n.presence, Manage: n.manage, Latest: n.latest, Inventory: n.services.Inventory, Log: n.log,
		Erase: n.services.Erasure.EraseMany, Atomically: n.registry.Atomically,
	})
	n.registry.Access.AddBelongings(n.fleet.Belongings())
	n.twin = twin.New(twin.Config{DB: n.db, Devices: n.registry.Devices, Engine: n.engine, Ring: n.ring, Log: n.log,
		AwaitDevices: n.history.AwaitDevices, Dial: n.cluster.dialWorkers(serviceTwins), Restored: n.restoredAt})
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
	pages, err := console.New(console.Config{Cluster: n.cluster.status, Banner: n.banner, Services: n.services, Backups: n.backups, History: n.history, Alarms: n.alarms, Standings: n.ca.Standings, Trace: n.trace, MQTT: n.front.serveBrowser, Alerts: n.alerts, Bridges: n.bridges, OIDC: through, Seal: n.ring, Domain: n.config.Domain, Registry: n.registry, Engine: n.engine, Audit: n.audit, UsageLog: n.usageLog, Fleet: n.fleet, Reached: n.reached, Log: n.log, Stop: n.stopping,
		Tiles:  console.Tiles{URL: n.config.Map.Tiles, Attribution: n.config.Map.Attribution},
		Queues: n.queues, Limits: n.config.Limits, Usage: n.usage, ClientUsage: n.clientUsage, LimitEvents: n.limitEvents})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	metrics, count := n.metrics(n.version)
	rest := api.New(api.Config{Cluster: n.cluster.status, Services: n.services, Registry: n.registry, Backups: n.backups, Queues: n.queues, History: n.history, Alarms: n.alarms, Fleet: n.fleet, Trace: n.trace, Span: n.spans.Request, Stop: n.stopping, Alerts: n.alerts, Bridges: n.bridges, Manage: n.manage, Audit: n.audit, Presence: n.presence, Twin: n.twin, UsageLog: n.usageLog, AuditDays: n.config.Audit.KeepDays, CA: rollover{n.ca, n}, Ready: n.ready, Log: n.log, Version: n.version,
		Limits: n.config.Limits, Usage: n.usage, ClientUsage: n.clientUsage, LimitEvents: n.limitEvents, Restart: n.broker.Restart, Certificates: n.tls.certificates.Sources, Metrics: metrics})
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
	updates := deviceapi.New(deviceapi.Config{
		Verifier: n.registry.Verifier, Artifacts: n.services.Artifacts, Rollouts: n.services.Rollouts, Presence: n.presence, Log: n.log, Conn: connOf,
	})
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

// URL returns where people reach the console, as https://example.com:8443.
func (n *Node) URL() string {
	if u := n.config.HTTPS.URL; u != "" {
		return u
	}
	return "https://" + net.JoinHostPort(n.Host(), strconv.Itoa(n.HTTPSPort()))
}
