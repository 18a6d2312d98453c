package services

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/device/desired"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/edge/hub"
	"github.com/keepmq/keepmq/internal/iam/branding"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/integration/localnet"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/operations/catalog"
	"github.com/keepmq/keepmq/internal/operations/erasure"
	"github.com/keepmq/keepmq/internal/operations/handover"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/operations/orgconfig"
	"github.com/keepmq/keepmq/internal/operations/partitioning"
	"github.com/keepmq/keepmq/internal/operations/personal"
	"github.com/keepmq/keepmq/internal/operations/transfer"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/history"
)

// A Set holds the services. The API and the console embed it.
type Set struct {
	db       store.DB
	registry *registry.Registry

	Artifacts *artifact.Service // firmware and other files
	Rollouts  *rollout.Service  // updates of devices, in phases
	Edge      *hub.Service      // edge agents and their tunnels
	Incidents *incident.Service // investigation and containment of stolen credentials

	Broker     *brokeradmin.Service // retained messages, clients and statistics
	Dashboards *dashboard.Service   // panels of readings, and their links
	Brands     *branding.Service    // the logos and colours of organisations
	Inventory  *inventory.Service   // search, order and counts of devices
	Keys       *keys.Service        // the master key and the data keys
	Exports    *transfer.Exporter   // whole organisations as zip files

	Configuration *orgconfig.Service    // organisations' settings as YAML files
	MailServer    *mailserver.Service   // the settings for sending e-mail
	Partitioning  *partitioning.Service // divides organisations among message groups

	Downlink *downlink.Dispatcher // sends devices what waits for them
	Commands *command.Service     // commands to devices, and what became of them
	Desired  *desired.Service     // desired and reported state

	Automations *automation.Service // commands, state and reports on a schedule or an alarm

	Personal *personal.Service // export and erasure of people's data
	Erasure  *erasure.Service  // erasure of devices
	Handover *handover.Service // of devices to other customers

	Routes     *route.Service   // routes into other systems
	Deliveries *delivery.Runner // runs them, and Watson's actions and connectors

	LocalNetworks *localnet.Service // the private networks that they may reach
}

// Config names what the services are built on. New needs DB, Ring and Registry;
// a test may leave out those of the rest that it does not reach.
type Config struct {
	DB       store.DB
	Ring     *keyring.Ring
	Registry *registry.Registry
	Audit    *audit.Log
	Activity *accesslog.Log
	Alerts   *alert.Service
	Manage   *mgmt.Service
	Presence *presence.Service
	History  *history.Service
	Alarms   *alarm.Service
	Blobs    *blob.Store
	Backups  incident.Backups
	Post     *mailqueue.Post
	Log      *slog.Logger
	Stop     <-chan struct{} // closed when the server is about to stop

	// MailServer is built ahead of the others, because a start may raise alerts. nil: one whose settings nothing uses.
	MailServer *mailserver.Service

	Engine  engine.Managed
	Cluster partitioning.Cluster // nil: there is none
	Guard   broker.Guard
	Brokers func() brokeradmin.Brokers
	Direct  func() downlink.Brokers

	Limits   quota.Limits // what holds for everybody
	MaxHTTPS int          // how many connections the HTTPS port accepts

	Networks     *localnet.List // the private networks that routes may connect to; nil: the stored ones
	RouteSockets []string       // and to which Unix sockets
	RouteWorkers worklink.Dial  // reaches the leaders of partitions; nil: they all run here
	Topology     keys.Topology  // the processes that hold keys; nil: only this one

	ConsoleURL func() string // where people reach the server
	DeviceURL  func() string // where devices do, without a final slash
	// Restored returns when an organisation was last restored from a backup, or the zero time.
	Restored func(auth.OrgID) time.Time
}

// New builds the services, and starts nothing.
func New(c Config) Set {
	var s Set
	c.Registry.Access.SetReferences(catalog.References)
	s.Personal = personal.New(personal.Config{DB: c.DB, People: c.Registry.People, Audit: c.Audit, Log: c.Log})
	s.Erasure = erasure.New(erasure.Config{DB: c.DB, Devices: c.Registry.Devices, History: c.History, Engine: c.Engine, Log: c.Log})
	s.Handover = &handover.Service{DB: c.DB, Registry: c.Registry, Erasure: s.Erasure}
	c.Registry.Devices.OnHandover(mgmt.HandOver)
	c.Registry.Devices.OnHandover(twin.HandOver)
	s.Artifacts = artifact.New(artifact.Config{
		DB:           c.DB,
		Ring:         c.Ring,
		Access:       c.Registry.Access,
		Devices:      c.Registry.Devices,
		Orgs:         c.Registry.Orgs,
		OrgLimits:    c.Registry.Limits,
		Verifier:     c.Registry.Verifier,
		Blobs:        c.Blobs,
		Alerts:       c.Alerts,
		Log:          c.Log,
		Limits:       c.Limits,
		MaxTransfers: min(c.MaxHTTPS/2, 5000),
		InUse:        rollout.InUse,
		Stop:         c.Stop,
		Restored:     c.Restored,
	})
	s.Rollouts = rollout.New(rollout.Config{
		DB:       c.DB,
		Ring:     c.Ring,
		Devices:  c.Registry.Devices,
		Manage:   c.Manage,
		Presence: c.Presence,
		Alerts:   c.Alerts,
		Log:      c.Log,
		URL:      c.DeviceURL,
		Restored: c.Restored,
	})
	brokers := func() downlink.Brokers { return s.Edge.Before(c.Direct) }
	s.Downlink = downlink.New(downlink.Config{Brokers: brokers, Recipients: downlink.Recipients(c.DB), Log: c.Log})
	s.Commands = newCommands(c, s.Downlink)
	s.Desired = newDesired(c, s.Downlink)
	s.Edge = hub.New(hub.Config{
		Enrolment: c.Registry.Enrolment,
		DB:        c.DB,
		Access:    c.Registry.Access,
		Devices:   c.Registry.Devices,
		Verifier:  c.Registry.Verifier,
		Alerts:    c.Alerts,
		Log:       c.Log,
		MaxAgents: c.MaxHTTPS / 2,
		Restored:  c.Restored,

		Subscribed: s.Downlink.Subscribed,
		StoreReply: s.Commands.StoreReply,
	})
	s.db, s.registry = c.DB, c.Registry
	s.Inventory = inventory.New(inventory.Config{
		DB:       c.DB,
		Devices:  c.Registry.Devices,
		Presence: c.Presence,
		Refusals: c.Registry.RefusalLog,
		Alarms:   c.Alarms.Standing,
		Latest:   latestValues{c.History}.each,
		Log:      c.Log,
	})
	s.Broker = brokeradmin.New(brokeradmin.Config{
		DB: c.DB, Access: c.Registry.Messaging, Engine: c.Engine, Guard: c.Guard, Brokers: c.Brokers,
		Networks:      c.Registry.Networks,
		ExpectedGrant: c.Registry.Verifier.ExpectedGrant,
	})
	s.Keys = newKeys(c)
	s.MailServer = c.MailServer
	if s.MailServer == nil {
		s.MailServer = mailserver.New(mailserver.Config{DB: c.DB, Ring: c.Ring, People: c.Registry.People, Sender: new(mail.Sender), Log: c.Log})
	}
	s.Partitioning = partitioning.New(c.Registry.Orgs, c.Registry.Access, c.Engine, c.Cluster, c.Log)
	s.Brands = &branding.Service{DB: c.DB, Access: c.Registry.Access}
	s.Exports = newExports(c)
	s.Dashboards = dashboard.New(dashboard.Config{
		DB:        c.DB,
		Access:    c.Registry.Access,
		Devices:   c.Registry.Devices,
		History:   c.History,
		Alarms:    c.Alarms,
		Inventory: s.Inventory,
		Manage:    c.Manage,
		Commands:  s.Commands,
		Desired:   s.Desired,
		URL:       func() string { return strings.TrimSuffix(c.ConsoleURL(), "/") },
		Now:       time.Now,
	})
	s.Automations = newAutomations(c, s)
	s.Deliveries, s.Routes, s.LocalNetworks = newRoutesWithNetworks(c)
	c.Registry.Access.AddBelongings(s.Dashboards.Belongings(), s.Routes.Belongings(), s.Automations.Belongings(), s.Commands.Belongings())
	s.Configuration = newConfiguration(c, s.Routes)
	s.Incidents = newIncidents(c, s)
	return s
}

func newAutomations(c Config, s Set) *automation.Service {
	return automation.New(automation.Config{
		DB:         c.DB,
		Access:     c.Registry.Access,
		Devices:    c.Registry.Devices,
		Commands:   s.Commands,
		Desired:    s.Desired,
		Dashboards: s.Dashboards,
		Alarms:     c.Alarms,
		Alerts:     c.Alerts,
		Log:        c.Log,
		Restored:   c.Restored,
		Now:        time.Now,
	})
}

func newIncidents(c Config, s Set) *incident.Service {
	incidents := incident.New(incident.Config{
		DB:       c.DB,
		Ring:     c.Ring,
		Registry: c.Registry,
		Audit:    c.Audit,
		Alerts:   c.Alerts,
		Backups:  c.Backups,
		Post:     c.Post,
		Server:   c.ConsoleURL,
		Log:      c.Log,
		Now:      time.Now,
		Reach: &exposure.Service{
			Access:   c.Registry.Access,
			Ledger:   c.Registry.Ledger,
			Audit:    c.Audit,
			Activity: c.Activity,
			Opens:    resource.ActionKinds(catalog.Resources),
			Now:      time.Now,
			Plant:    s.Edge.PlantSources,
		},
	})
	incidents.AddWays(s.Edge.Ways())
	incidents.AddWays(c.Alarms.Ways())
	incidents.AddWays(s.Automations.Ways())
	incidents.AddWays(s.Artifacts.Ways())
	incidents.AddWays(s.Dashboards.Ways())
	incidents.AddWays(s.Rollouts.Ways())
	incidents.AddWays(s.Routes.Ways())
	incidents.AddWays(s.MailServer.Ways())
	incidents.AddWays(s.LocalNetworks.Ways())
	incidents.AddWays(c.Manage.Ways())
	return incidents
}

func newConfiguration(c Config, routes *route.Service) *orgconfig.Service {
	return &orgconfig.Service{
		DB:       c.DB,
		Ring:     c.Ring,
		Audit:    c.Audit,
		Log:      c.Log,
		Access:   c.Registry.Access,
		Sections: catalog.Sections,
		Secrets: map[string]orgconfig.SecretReader{
			"bridges":  c.Registry.Applications.StoredBridgeSecrets,
			"contacts": c.Alerts.StoredSecrets,
			"routes":   routes.StoredSecrets,
			"webhooks": c.Alerts.StoredSecrets,

			"login_services": c.Registry.Logins.StoredSecrets,
		},
	}
}

func newKeys(c Config) *keys.Service {
	return keys.New(keys.Config{
		DB:          c.DB,
		Ring:        c.Ring,
		Log:         c.Log,
		MayTakeKeys: c.Registry.People.MayTakeKeys,
		Access:      c.Registry.Access,
		Alerts:      c.Alerts,
		Topology:    c.Topology,
	})
}

func newCommands(c Config, dispatcher *downlink.Dispatcher) *command.Service {
	return command.New(command.Config{
		DB:       c.DB,
		Ring:     c.Ring,
		Access:   c.Registry.Access,
		Devices:  c.Registry.Devices,
		Downlink: dispatcher,
		Refusals: c.Registry.RefusalLog,
		Manage:   c.Manage,
		Log:      c.Log,
		Restored: c.Restored,
	})
}

func newDesired(c Config, dispatcher *downlink.Dispatcher) *desired.Service {
	return desired.New(desired.Config{
		Messaging: c.Registry.Messaging,
		Engine:    c.Engine,
		DB:        c.DB,
		Ring:      c.Ring,
		Access:    c.Registry.Access,
		Devices:   c.Registry.Devices,
		Downlink:  dispatcher,
		Refusals:  c.Registry.RefusalLog,
		Log:       c.Log,
	})
}

// newRoutesWithNetworks builds the routes, and the service that says which private networks they may reach.
func newRoutesWithNetworks(c Config) (*delivery.Runner, *route.Service, *localnet.Service) {
	if c.Networks == nil {
		c.Networks = new(localnet.List)
	}
	runner, routes := newRoutes(c)
	return runner, routes, localnet.New(localnet.Config{DB: c.DB, People: c.Registry.People, List: c.Networks, Changed: runner.Sync})
}

func newRoutes(c Config) (*delivery.Runner, *route.Service) {
	config := delivery.Config{DB: c.DB, Engine: c.Engine, Ring: c.Ring, Log: c.Log, Restored: c.Restored, Dial: c.RouteWorkers}
	if c.Alerts != nil {
		config.Raise = c.Alerts.Raise
	}
	runner := delivery.New(config)
	return runner, route.New(route.Config{
		DB:        c.DB,
		Ring:      c.Ring,
		Engine:    c.Engine,
		Runner:    runner,
		Access:    c.Registry.Access,
		Messaging: c.Registry.Messaging,
		Viewer:    c.History.Mapper.Viewer,
		Meanings:  c.History.Meanings,
		Schemas:   c.Registry.Verifier.EventSchemas,
		Refusals:  c.Registry.RefusalLog,
		Guard:     c.Networks.Guard(),
		Sockets:   c.RouteSockets,
		Limits: func(ctx context.Context, org auth.OrgID) (quota.Limits, error) {
			own, err := c.Registry.Verifier.Limits(ctx, org, "")
			return own.Over(c.Limits.Over(quota.Defaults())), err
		},
	})
}

// Run does the services' background work. It returns when ctx has ended and all of them have stopped.
func (s Set) Run(ctx context.Context) {
	var workers sync.WaitGroup
	start := func(part string, run func(context.Context)) {
		workers.Go(func() { run(health.Named(ctx, part)) })
	}
	start("artifacts", s.Artifacts.Run)
	start("rollouts", s.Rollouts.Run)
	start("edge devices", s.Edge.Run)
	start("edge fleets", s.Edge.RunFleets)
	start("incidents", s.Incidents.Run)
	start("personal data", s.Personal.Run)
	start("erasure", s.Erasure.Run)
	start("device search", s.Inventory.Run)
	start("groups", s.registry.Devices.Run)
	start("organisations", func(ctx context.Context) { s.registry.Orgs.Run(ctx, catalog.LargeTables()) })
	start("routes", s.Deliveries.Run)
	start("messages to devices", s.Downlink.Run)
	start("commands", s.Commands.Run)
	start("desired state", s.Desired.Run)
	start("automations", s.Automations.Run)
	start("keys", s.Keys.Run)
	start("partitions", s.Partitioning.Run)
	workers.Wait()
}
