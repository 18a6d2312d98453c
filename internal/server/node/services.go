package node

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/brokeradmin"
	"github.com/keepmq/keepmq/internal/services"
)

// openServices builds the services that the API and the console share.
func (n *Node) openServices(ctx context.Context) error {
	n.activity = accesslog.New(accesslog.Config{DB: n.db, Ring: n.ring, Log: n.log, Now: time.Now})
	n.services = services.New(services.Config{
		Cluster:      n.cluster.groups(),
		DB:           n.db,
		Ring:         n.ring,
		Registry:     n.registry,
		Audit:        n.audit,
		Activity:     n.activity,
		Alerts:       n.alerts,
		Manage:       n.manage,
		Presence:     n.presence,
		History:      n.history,
		Alarms:       n.alarms,
		Blobs:        n.blobs,
		Backups:      n.backups,
		Post:         n.post,
		MailServer:   n.mailServer,
		Log:          n.log,
		Stop:         n.stopping,
		Engine:       n.engine,
		Guard:        guards{n.homes, n.manage},
		Brokers:      func() brokeradmin.Brokers { return n.broker },
		Direct:       func() downlink.Brokers { return n.broker },
		Limits:       n.config.Limits,
		MaxHTTPS:     maxHTTPS(),
		Networks:     n.networks,
		RouteSockets: n.config.Routes.Sockets,
		RouteWorkers: n.cluster.dialWorkers(serviceRoutes),
		Topology:     topology{n.cluster, n},
		ConsoleURL:   n.URL,
		DeviceURL:    func() string { return strings.TrimSuffix(n.reached().URL, "/") },
		Restored:     n.restoredAt,
	})
	n.manage.Grant = n.services.Rollouts.Grant
	n.manage.FirmwareNamed = n.services.Rollouts.FirmwareNamed
	return n.services.LocalNetworks.Load(ctx)
}

// restoredAt returns when an organisation was last restored from a backup, or the zero time.
func (n *Node) restoredAt(org auth.OrgID) time.Time {
	gap, _ := n.backups.Gap(org)
	return gap.To
}
