package services

import (
	"context"
	"iter"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/automation"
	"github.com/keepmq/keepmq/internal/base/errs"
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
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/branding"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/incident/exposure"
	"github.com/keepmq/keepmq/internal/integration/bridge"
	"github.com/keepmq/keepmq/internal/integration/connevents"
	"github.com/keepmq/keepmq/internal/integration/forwarding"
	"github.com/keepmq/keepmq/internal/integration/home"
	"github.com/keepmq/keepmq/internal/integration/localnet"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/operations/catalog"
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
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// New builds the services that need only the SQL database.
func New(ctx context.Context, c Config) (*Set, error) {
	s := &Set{
		Registry: c.Registry, Audit: c.Audit, Post: c.Post, Limits: c.Limits,
		db: c.DB, ring: c.Ring, limitLog: c.LimitLog, url: c.URL, log: c.Log, signIn: c.SignIn,
	}
	s.MailServer = mailserver.New(mailserver.Config{DB: s.db, Ring: s.ring, People: s.Registry.People, Sender: s.Post.Mail, Log: s.log})
	if err := s.MailServer.Load(ctx); err != nil {
		return nil, err
	}
	s.Alerts = alert.New(alert.Config{
		DB:           s.db,
		Ring:         s.ring,
		Access:       s.Registry.Access,
		Authorities:  s.Registry.Authorities,
		Certificates: s.Registry.Certificates,
		Hostnames:    s.Registry.Hostnames,
		Members:      s.Registry.Members,
		People:       s.Registry.People,
		Webhooks:     c.Webhooks,
		Operators:    c.Operators,
		Server:       s.url,
		Log:          s.log,
		Mail:         s.Post.Mail,
	})
	s.Registry.People.OnNarrowing(s.Alerts.RaiseNarrowed)
	s.Registry.Access.OnOwnerAlert(s.Alerts.RaiseForOwners)
	s.followLimitLog()
	return s, nil
}

// Open builds all other services. Each step uses the services of the steps before it.
func (s *Set) Open(ctx context.Context, p Process) error {
	s.Stores, s.Brokers = p.Stores, p.Brokers
	s.buildHistory(p)
	if err := s.openBackups(ctx, p); err != nil {
		return err
	}
	s.buildDeviceRecords(p)
	s.buildOperations(p)
	s.buildUpdates(p)
	s.buildDownlink(p)
	s.buildFleet()
	s.buildRoutes(p)
	s.buildIntegrations(p)
	s.buildTransfer()
	s.buildIncidents()
	s.Registry.Access.SetReferences(catalog.References)
	s.Registry.Access.AddBelongings(
		s.Dashboards.Belongings(), s.Routes.Belongings(), s.Automations.Belongings(), s.Commands.Belongings(), s.Jobs.Belongings(),
		s.Artifacts.Belongings(), s.Alerts.Belongings(), s.Forwarding.Belongings(), s.Routes.ChosenAddresses(),
		s.Registry.Logins.Belongings(), authorities.Belongings(),
	)
	return s.LocalNetworks.Load(ctx)
}

func (s *Set) buildHistory(p Process) {
	s.History = history.New(history.Config{
		DB:          s.db,
		Access:      s.Registry.Access,
		Devices:     s.Registry.Devices,
		Engine:      s.Engine,
		Store:       s.Readings,
		Alerts:      s.Alerts,
		Log:         s.log,
		Quota:       s.HistoryQuota,
		MaxChannels: s.HistoryChannels,
		Leaders:     p.Cluster.Recorders,
		RecordSeen:  func(all []presence.Observation) { s.Presence.RecordSeen(all) },
		Observe: func(ctx context.Context, org auth.OrgID, readings []tsdb.Reading) error {
			return s.Alarms.Observe(ctx, org, readings)
		},
	})
	s.Alarms = alarm.New(alarm.Config{
		DB: s.db, Access: s.Registry.Access, Devices: s.Registry.Devices, Orgs: s.Registry.Orgs, Log: s.log,
		History: s.History, Engine: s.Engine, Alerts: s.Alerts, RemoteHistory: p.Cluster.Recorders != nil,
	})
}

func (s *Set) openBackups(ctx context.Context, p Process) (err error) {
	c := p.Backups
	c.Stores = backup.Stores{DB: s.db, Ring: s.ring, Engine: s.Engine, Series: s.Readings, Blobs: s.Blobs}
	c.Registry, c.Alerts, c.Log = s.Registry, s.Alerts, s.log
	c.Replacing, c.Decisions, c.EraseAgain = s.replacing, catalog.Decisions, s.eraseAfterRestore
	if s.Backups, err = backup.Open(ctx, c); err != nil {
		return err
	}
	s.Alerts.IsCopy = s.Backups.IsCopy
	return nil
}

// buildDeviceRecords builds the services that record the connections and the state of devices.
func (s *Set) buildDeviceRecords(p Process) {
	devices := s.Registry.Devices
	s.Manage = mgmt.New(mgmt.Config{DB: s.db, Devices: devices, Engine: s.Engine, Log: s.log, Dropped: s.Alerts.NoteDrop})
	s.Presence = presence.New(presence.Config{
		DB: s.db, DeviceRegistry: devices, Log: s.log, Settle: p.Cluster.Settle,
		Carried: func() iter.Seq2[auth.OrgID, int64] { return s.Brokers().Carried() },
	})
	s.Latest = lastevent.New(lastevent.Config{
		DB: s.db, Devices: devices, Engine: s.Engine, Ring: s.ring, Log: s.log,
		AwaitDevices: s.History.AwaitDevices, Dial: p.Cluster.LatestWorkers,
	})
	s.Twin = twin.New(twin.Config{
		DB: s.db, Devices: devices, Engine: s.Engine, Ring: s.ring, Log: s.log,
		AwaitDevices: s.History.AwaitDevices, Dial: p.Cluster.TwinWorkers, Restored: s.restoredAt,
	})
	devices.OnHandover(mgmt.HandOver)
	devices.OnHandover(twin.HandOver)
	s.Homes = home.New(home.Config{Engine: s.Engine, Log: s.log, Orgs: s.Registry.Orgs.Homes, Roots: s.Registry.Users.HomeRoots})
}

func (s *Set) buildOperations(p Process) {
	r := s.Registry
	s.Meter = meter{s}
	s.Registry.Limits.HistoryBytes = func(ctx context.Context, org auth.OrgID) (int64, error) {
		return s.Readings.Bytes(ctx, org)
	}
	s.UsageLog = usage.New(usage.Config{
		DB: s.db, Devices: r.Devices, Log: s.log, All: s.allCounters, One: s.countersOf, Synced: s.Engine.Synced,
	})
	s.Queues = &queueadmin.Service{
		DB: s.db, Access: r.Access, OrgLimits: r.Limits, Verifier: r.Verifier,
		Engine: s.Engine, Alerts: s.Alerts, Warnings: p.Warnings, Limits: s.Limits, Log: s.log,
	}
	s.Traces = packettrace.New(packettrace.Config{DB: s.db, Devices: r.Devices, RefusalLog: r.RefusalLog, Log: s.log, Observe: p.Observe})
	s.Broker = brokeradmin.New(brokeradmin.Config{
		DB:            s.db,
		Access:        r.Messaging,
		Engine:        s.Engine,
		Guard:         guards{s.Homes, s.Manage},
		Brokers:       func() brokeradmin.Brokers { return s.Brokers() },
		Networks:      r.Networks,
		ExpectedGrant: r.Verifier.ExpectedGrant,
	})
	s.Personal = personal.New(personal.Config{DB: s.db, People: r.People, Leavers: r.Leavers, Alerts: s.Alerts, Audit: s.Audit, Log: s.log})
	s.Erasure = erasure.New(erasure.Config{DB: s.db, Devices: r.Devices, History: s.History, Engine: s.Engine, Log: s.log})
	s.Handover = &handover.Service{DB: s.db, Registry: r, Erasure: s.Erasure}
	s.Keys = keys.New(keys.Config{
		DB: s.db, Ring: s.ring, Log: s.log, MayTakeKeys: r.People.MayTakeKeys, Access: r.Access, Alerts: s.Alerts, Topology: p.Topology,
	})
	s.Partitioning = partitioning.New(r.Orgs, r.Access, s.Engine, p.Cluster.Groups, s.log)
	s.Brands = &branding.Service{DB: s.db, Access: r.Access}
}

func (s *Set) buildUpdates(p Process) {
	s.Artifacts = artifact.New(artifact.Config{
		DB:           s.db,
		Ring:         s.ring,
		Access:       s.Registry.Access,
		Devices:      s.Registry.Devices,
		Orgs:         s.Registry.Orgs,
		OrgLimits:    s.Registry.Limits,
		Verifier:     s.Registry.Verifier,
		Blobs:        s.Blobs,
		Alerts:       s.Alerts,
		Log:          s.log,
		Limits:       s.Limits,
		MaxTransfers: min(p.MaxHTTPS/2, 5000),
		InUse:        rollout.InUse,
		Stop:         p.Stop,
		Restored:     s.restoredAt,
	})
	s.Rollouts = rollout.New(rollout.Config{
		DB:       s.db,
		Ring:     s.ring,
		Devices:  s.Registry.Devices,
		Manage:   s.Manage,
		Presence: s.Presence,
		Alerts:   s.Alerts,
		Log:      s.log,
		URL:      p.DeviceURL,
		Restored: s.restoredAt,
	})
	s.Manage.Grant = s.Rollouts.Grant
	s.Manage.FirmwareNamed = s.Rollouts.FirmwareNamed
}

// buildDownlink builds the services that send to devices, over MQTT or through an edge agent's link.
func (s *Set) buildDownlink(p Process) {
	direct := func() downlink.Brokers { return s.Brokers() }
	brokers := func() downlink.Brokers { return s.Edge.Before(direct) }
	clientOf := func(device auth.Principal) (auth.Principal, string) {
		c := s.Presence.ClientOf(device)
		return c.Who, c.Client
	}
	s.Downlink = downlink.New(downlink.Config{Brokers: brokers, Recipients: downlink.Recipients(s.db, clientOf), Log: s.log})
	s.Commands = command.New(command.Config{
		DB:       s.db,
		Ring:     s.ring,
		Access:   s.Registry.Access,
		Devices:  s.Registry.Devices,
		Downlink: s.Downlink,
		Refusals: s.Registry.RefusalLog,
		Manage:   s.Manage,
		Log:      s.log,
		Restored: s.restoredAt,
	})
	s.Desired = desired.New(desired.Config{
		Messaging: s.Registry.Messaging,
		Engine:    s.Engine,
		DB:        s.db,
		Ring:      s.ring,
		Access:    s.Registry.Access,
		Devices:   s.Registry.Devices,
		Downlink:  s.Downlink,
		Refusals:  s.Registry.RefusalLog,
		Log:       s.log,
	})
	s.Edge = hub.New(hub.Config{
		Enrolment: s.Registry.Enrolment,
		DB:        s.db,
		Access:    s.Registry.Access,
		Devices:   s.Registry.Devices,
		Verifier:  s.Registry.Verifier,
		Alerts:    s.Alerts,
		Log:       s.log,
		MaxAgents: p.MaxHTTPS / 2,
		Restored:  s.restoredAt,

		Subscribed: s.Downlink.Subscribed,
		StoreReply: s.Commands.StoreReply,
	})
}

// buildFleet builds the services that show or change many devices at once.
func (s *Set) buildFleet() {
	s.Inventory = inventory.New(inventory.Config{
		DB:       s.db,
		Devices:  s.Registry.Devices,
		Presence: s.Presence,
		Refusals: s.Registry.RefusalLog,
		Alarms:   s.Alarms.Standing,
		Latest:   latestValues{s.History}.each,
		Log:      s.log,
	})
	s.Jobs = bulk.New(bulk.Config{
		DB: s.db, Access: s.Registry.Access, Devices: s.Registry.Devices, Locks: s.Registry.Locks,
		Presence: s.Presence, Manage: s.Manage, Latest: s.Latest, Inventory: s.Inventory, Log: s.log,
		Erase: s.Erasure.EraseMany, Atomically: s.Registry.Atomically,
	})
	s.Dashboards = dashboard.New(dashboard.Config{
		DB:        s.db,
		Access:    s.Registry.Access,
		Devices:   s.Registry.Devices,
		History:   s.History,
		Alarms:    s.Alarms,
		Inventory: s.Inventory,
		Manage:    s.Manage,
		Commands:  s.Commands,
		Desired:   s.Desired,
		URL:       func() string { return strings.TrimSuffix(s.url(), "/") },
		Now:       time.Now,
	})
	s.Automations = automation.New(automation.Config{
		DB:         s.db,
		Access:     s.Registry.Access,
		Devices:    s.Registry.Devices,
		Commands:   s.Commands,
		Desired:    s.Desired,
		Dashboards: s.Dashboards,
		Alarms:     s.Alarms,
		Alerts:     s.Alerts,
		Log:        s.log,
		Restored:   s.restoredAt,
		Now:        time.Now,
	})
}

// buildRoutes builds the services that deliver messages to other systems.
func (s *Set) buildRoutes(p Process) {
	networks := p.Networks
	if networks == nil {
		networks = new(localnet.List)
	}
	s.Deliveries = delivery.New(delivery.Config{
		DB: s.db, Engine: s.Engine, Ring: s.ring, Log: s.log, Restored: s.restoredAt, Dial: p.Cluster.RouteWorkers, Raise: s.Alerts.Raise,
	})
	s.Routes = route.New(route.Config{
		DB:        s.db,
		Ring:      s.ring,
		Engine:    s.Engine,
		Runner:    s.Deliveries,
		Access:    s.Registry.Access,
		Messaging: s.Registry.Messaging,
		Devices:   s.Registry.Devices,
		Viewer:    s.History.Mapper.Viewer,
		Meanings:  s.History.Meanings,
		Computed:  s.History.Computed,
		Recorded:  s.History.Recorded,
		Schemas:   s.Registry.Verifier.EventSchemas,
		Refusals:  s.Registry.RefusalLog,
		Guard:     networks.Guard(),
		Sockets:   p.RouteSockets,
		Limits: func(ctx context.Context, org auth.OrgID) (quota.Limits, error) {
			own, err := s.Registry.Verifier.Limits(ctx, org, "")
			return own.Over(s.Limits.Over(quota.Defaults())), err
		},
	})
	s.History.Exporters = s.Routes.WritingReadings
	s.LocalNetworks = localnet.New(localnet.Config{DB: s.db, People: s.Registry.People, List: networks, Changed: s.Deliveries.Sync})
	s.Forwarding = forwarding.New(forwarding.Config{
		DB: s.db, Devices: s.Registry.Devices, Runner: s.Deliveries, Ring: s.ring, Log: s.log,
		Guard: networks.Guard(), Web: p.Web, CheckURL: p.WebGuard.CheckURL,
	})
}

// bridgeDialTimeout bounds how long a bridge waits for another broker to accept a connection.
const bridgeDialTimeout = 15 * time.Second

// buildIntegrations builds the bridges, and the connection events of Watson's organisations.
func (s *Set) buildIntegrations(p Process) {
	bridgeAlert := func(b applications.Bridge, rule, summary string) alert.Alert {
		return alert.Alert{Org: b.Org, Rule: rule, Subject: "bridge:" + b.Name, Summary: summary}
	}
	s.Bridges = bridge.New(bridge.Config{
		Applications: s.Registry.Applications,
		Verifier:     s.Registry.Verifier,
		Log:          s.log,
		Local:        p.OwnClient,
		Dial:         p.BridgeGuard.Dialer(bridgeDialTimeout).DialContext,
		Check:        p.BridgeGuard.Check,
		Retained:     s.Engine.Retained,
		Stats:        s.Engine.Stats,
		Down: func(ctx context.Context, b applications.Bridge, summary string) error {
			return s.Alerts.Raise(ctx, bridgeAlert(b, bridgeDownRule, summary))
		},
		Up: func(ctx context.Context, b applications.Bridge) error {
			return s.Alerts.Resolve(ctx, bridgeAlert(b, bridgeDownRule, ""))
		},
		Warn: func(ctx context.Context, b applications.Bridge, summary string) error {
			return s.Alerts.Raise(ctx, bridgeAlert(b, bridgeRetainedRule, summary))
		},
		Dropped: func(ctx context.Context, b applications.Bridge, summary string) error {
			return s.Alerts.Raise(ctx, bridgeAlert(b, bridgeDroppedRule, summary))
		},
		Gap: func(ctx context.Context, b applications.Bridge, summary string) error {
			return s.Alerts.Raise(ctx, bridgeAlert(b, bridgeGapRule, summary))
		},
		Synced: func(ctx context.Context, b applications.Bridge) error {
			return s.Alerts.Resolve(ctx, bridgeAlert(b, bridgeRetainedRule, ""))
		},
	})
	s.Connections = connevents.New(connevents.Config{
		Engine: s.Engine, Log: s.log, Port: p.MQTTPort, Exists: s.Registry.Access.Exists, Settle: p.Cluster.Settle,
		Orgs: s.Registry.Orgs.WatsonOrgs,
		Has: func(ctx context.Context, org auth.OrgID) (bool, error) {
			names, err := s.Registry.Hostnames.Directory(ctx)
			return err == nil && names.Orgs[org].Watson, err
		},
	})
}

// The rules of the alerts about bridges.
const (
	bridgeDownRule     = "bridge.down"
	bridgeDroppedRule  = "bridge.dropped"
	bridgeGapRule      = "bridge.gap"
	bridgeRetainedRule = "bridge.retained"
)

// buildTransfer builds the services that read and write whole organisations. The API completes both.
func (s *Set) buildTransfer() {
	s.Exports = &transfer.Exporter{
		DB: s.db, Access: s.Registry.Access, History: s.History, Ring: s.ring, Registry: s.Registry, Forwarding: s.Forwarding, LastEvents: s.Latest,
	}
	s.Configuration = &orgconfig.Service{
		DB:       s.db,
		Ring:     s.ring,
		Audit:    s.Audit,
		Log:      s.log,
		Access:   s.Registry.Access,
		Sections: catalog.Sections,
		Secrets: map[string]orgconfig.SecretReader{
			"bridges":  s.Registry.Applications.StoredBridgeSecrets,
			"contacts": s.Alerts.StoredSecrets,
			"routes":   s.Routes.StoredSecrets,
			"webhooks": s.Alerts.StoredSecrets,

			"login_services": s.Registry.Logins.StoredSecrets,
		},
	}
}

func (s *Set) buildIncidents() {
	s.Activity = accesslog.New(accesslog.Config{DB: s.db, Ring: s.ring, Log: s.log, Now: time.Now})
	s.Incidents = incident.New(incident.Config{
		DB:       s.db,
		Ring:     s.ring,
		Registry: s.Registry,
		Audit:    s.Audit,
		Alerts:   s.Alerts,
		Backups:  s.Backups,
		Post:     s.Post,
		Server:   s.url,
		Log:      s.log,
		Now:      time.Now,
		Reach: &exposure.Service{
			Access:   s.Registry.Access,
			Ledger:   s.Registry.Ledger,
			Audit:    s.Audit,
			Activity: s.Activity,
			Opens:    resource.ActionKinds(catalog.Resources),
			Now:      time.Now,
			Plant:    s.Edge.PlantSources,
		},
	})
	s.Incidents.AddWays(s.Edge.Ways())
	s.Incidents.AddWays(s.Alarms.Ways())
	s.Incidents.AddWays(s.Automations.Ways())
	s.Incidents.AddWays(s.Artifacts.Ways())
	s.Incidents.AddWays(s.Dashboards.Ways())
	s.Incidents.AddWays(s.Rollouts.Ways())
	s.Incidents.AddWays(s.Routes.Ways())
	s.Incidents.AddWays(s.MailServer.Ways())
	s.Incidents.AddWays(s.LocalNetworks.Ways())
	s.Incidents.AddWays(s.Manage.Ways())
	s.Incidents.AddWays(s.Forwarding.Ways())
}

// latestValues lets the inventory, which lies below the history, sort by readings.
type latestValues struct{ history *history.Service }

// each is inventory.Config.Latest. It refuses a channel without readings, so that a list in name order is not mistaken for a ranking.
func (l latestValues) each(ctx context.Context, a iam.Actor, org auth.OrgID, channel string, visit func(string, inventory.Value)) error {
	reader, err := l.history.Reader(ctx, a, org)
	if err != nil {
		return err
	}
	fleet, err := reader.Fleet(ctx, selector.Selector{})
	if err != nil {
		return err
	}
	units, err := reader.UnitsOf(ctx, channel)
	if err != nil {
		return err
	}
	found := false
	err = fleet.Latest(ctx, channel, func(some []tsdb.Latest) error {
		if err := units.Add(ctx, some); err != nil {
			return err
		}
		for i := range some {
			switch last := &some[i].Last; {
			case last.Count > 0:
				visit(some[i].Source, inventory.Value{Number: last.Mean(), Unit: units.Of(some[i].Source)})
			case last.Time != 0:
				visit(some[i].Source, inventory.Value{Text: last.Text, IsText: true})
			}
			found = true
		}
		return nil
	})
	if err == nil && !found {
		return errs.E(errs.Invalid, "sort: no device has the channel %.60q; keepmq history list shows the channels", channel)
	}
	return err
}
