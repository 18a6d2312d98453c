package services

import (
	"context"
	"iter"
	"log/slog"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/base/safehttp"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/device/desired"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/iam/branding"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/oidc"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/integration/bridge"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/integration/home"
	"github.com/keepmq/keepmq/internal/integration/localnet"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/operations/erasure"
	"github.com/keepmq/keepmq/internal/operations/handover"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/operations/orgconfig"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/operations/partitioning"
	"github.com/keepmq/keepmq/internal/operations/personal"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/operations/transfer"
	"github.com/keepmq/keepmq/internal/operations/usage"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Set holds all services of a server.
type Set struct {
	Stores

	Registry *registry.Registry // organisations, people, devices, their credentials and rights
	Brands   *branding.Service  // the logos and colours of organisations
	Audit    *audit.Log         // the record of every change

	Alerts     *alert.Service      // alerts, contacts, and delivery to them
	Post       *mailqueue.Post     // e-mail to people
	MailServer *mailserver.Service // the settings for sending e-mail

	History    *history.Service   // stored readings
	Alarms     *alarm.Service     // rules that watch readings
	Dashboards *dashboard.Service // panels of readings, and their links

	Presence    *presence.Service    // which devices are connected
	Latest      *lastevent.Service   // each device's latest events
	Twin        *twin.Service        // state that is computed from events
	Inventory   *inventory.Service   // search, order and counts of devices
	Manage      *mgmt.Service        // management requests, such as a reboot
	Jobs        *bulk.Service        // changes to many devices
	Downlink    *downlink.Dispatcher // sends commands and state to devices
	Commands    *command.Service     // commands to devices, and their results
	Desired     *desired.Service     // desired and reported state
	Automations *automation.Service  // commands, state and reports on a schedule or an alarm

	Artifacts *artifact.Service // firmware and other files
	Rollouts  *rollout.Service  // updates of devices, in phases
	Edge      *hub.Service      // edge agents and their tunnels

	Routes        *route.Service      // routes into other systems
	Forwarding    *forwarding.Service // Watson's actions and connectors
	Deliveries    *delivery.Runner    // runs both
	LocalNetworks *localnet.Service   // the private networks that both may reach
	Bridges       *bridge.Service     // bridges to other brokers
	Connections   *connevents.Service // connection events for applications
	Homes         *home.Keeper        // Hemtjänst's devices

	Activity  *accesslog.Log    // what each credential has done
	Incidents *incident.Service // investigation and containment of stolen credentials

	Broker   *brokeradmin.Service // retained messages, clients and statistics
	Queues   *queueadmin.Service  // the queues of sessions
	Traces   *packettrace.Service // traces of clients' packets
	UsageLog *usage.Service       // past usage of each organisation
	Meter    Meter                // present usage of each limit

	Backups       *backup.Service       // backups of the whole server
	Keys          *keys.Service         // the master key and the data keys
	Partitioning  *partitioning.Service // divides organisations among message groups
	Exports       *transfer.Exporter    // whole organisations as zip files
	Configuration *orgconfig.Service    // organisations' settings as YAML files
	Personal      *personal.Service     // export and erasure of people's data
	Erasure       *erasure.Service      // erasure of devices
	Handover      *handover.Service     // moves devices to other customers

	// Limits are the configured limits, which hold unless an organisation has its own.
	Limits quota.Limits
	// Brokers returns the brokers. They are built after the services, whose hooks they need.
	Brokers func() Brokers

	db       store.DB
	ring     *keyring.Ring
	limitLog *quota.Log
	url      func() string
	log      *slog.Logger
	signIn   *oidc.Client
}

// Config has the inputs of New.
type Config struct {
	DB       store.DB
	Ring     *keyring.Ring
	Audit    *audit.Log
	Registry *registry.Registry
	Post     *mailqueue.Post // sends e-mail to people
	Log      *slog.Logger

	Limits    quota.Limits    // the configured limits
	LimitLog  *quota.Log      // records which client has reached which limit
	Webhooks  *webhook.Client // sends alerts over HTTPS
	SignIn    *oidc.Client    // checks members with their sign-in providers; nil: they are not checked
	Operators []string        // e-mail addresses that get the alerts of all organisations
	URL       func() string   // where people reach the server
}

// Stores hold the messages, readings and files, in this process or in others.
type Stores struct {
	Engine   *partition.Engine
	Readings tsdb.Database
	Blobs    *blob.Store
}

// Process has the inputs of Open: the parts and settings that depend on how the server runs.
// A test may leave out those that it does not reach.
type Process struct {
	Stores
	Cluster Cluster

	Brokers   func() Brokers                        // is not called before a service is used
	Observe   func(packettrace.Watch) (stop func()) // shows packets to a trace
	OwnClient func() client.Config                  // how a bridge connects to this server
	MQTTPort  func() int                            // where clients connect
	DeviceURL func() string                         // where devices reach HTTPS, without a final slash
	MaxHTTPS  int                                   // how many connections the HTTPS port accepts
	Stop      <-chan struct{}                       // closed when the server is about to stop
	Topology  keys.Topology                         // the processes that hold keys; nil: only this one
	Warnings  queueadmin.Warnings                   // the engine's warnings about queues that fill up
	Backups   backup.Config                         // Open adds the stores and the services

	Networks     *localnet.List   // the private networks that routes may reach; nil: the stored ones
	RouteSockets []string         // the Unix sockets that routes may reach
	BridgeGuard  webhook.Guard    // the addresses that bridges may reach
	WebGuard     webhook.Guard    // the addresses that Watson's actions may reach
	Web          *safehttp.Client // sends their requests
}

// Cluster connects the services to the other nodes. The zero value means that there is no cluster.
type Cluster struct {
	Groups partitioning.Cluster
	// Settle waits for the connections that have outlived the previous leader of control.
	Settle func(context.Context)

	// These reach the workers on the leaders of partitions.
	Recorders                                *history.Leaders
	RouteWorkers, LatestWorkers, TwinWorkers worklink.Dial
}

// Brokers are the process's own broker, or the brokers of all nodes together.
type Brokers interface {
	brokerUsage
	brokeradmin.Brokers
	downlink.Brokers
	Connected(auth.OrgID) []broker.Connect
	Restart(ctx context.Context, org auth.OrgID, reset bool) error
	Retell(open func(broker.Connect))
	Shutdown(context.Context) error
}

type brokerUsage interface {
	Usage(auth.OrgID) broker.Usage
	UsageOf(auth.Principal) broker.ClientUsage
	Totals(auth.OrgID) broker.Totals
	AllTotals() iter.Seq2[auth.OrgID, broker.Totals]
	Carried() iter.Seq2[auth.OrgID, int64]
	Traffic() iter.Seq2[auth.Principal, int64]
	Snapshot() broker.Snapshot
}
