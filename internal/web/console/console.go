// Package console is the web face of KeepMQ for people.
//
// Pages are made on the server and work as plain HTML; one small script of our
// own keeps readings up to date. It promises that no page loads or runs
// anything from elsewhere, that nothing a device sends is ever taken for
// markup, and that a page shows only what the registry lets the person behind
// it see, at the moment it is shown.
//
// It has no listener. The server in front of it must speak TLS only, set
// ReadHeaderTimeout, and set no WriteTimeout: the stream of readings has no
// end. It ends when Config.Stop is closed, so close that before Shutdown.
package console

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/docs"
	"github.com/keepmq/keepmq/internal/base/ratelimit"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oidc"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/bridge"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/quota/fairqueue"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/operations/usage"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/web/manual"
)

// A Config names the parts the console stands on.
type Config struct {
	Registry *registry.Registry
	Engine   engine.Engine
	Alerts   *alert.Service
	Audit    *audit.Log // nil: there is no page about the audit record
	Log      *slog.Logger
	// Services are those that the API and the console share. Add new ones there.
	Services services.Set
	// History has the stored readings, and Alarms watches them.
	History *history.Service
	Alarms  *alarm.Service
	// Cluster returns the state of the cluster. It may be nil.
	Cluster func() health.Cluster
	// Banner returns the server's own trouble, as far as somebody who looks at an organisation should know it. It may be nil.
	Banner func(iam.Actor, auth.OrgID) []string
	// Backups is the backups of the whole server.
	Backups *backup.Service
	// UsageLog is what organisations have used. nil: the statistics have no plots.
	UsageLog *usage.Service
	// Reached tells how clients reach the broker. nil: at localhost.
	Reached func() Server
	// OIDC signs people in through the providers of their organisations, and Seal
	// seals what their browsers keep meanwhile. nil: there is no such sign-in.
	OIDC *oidc.Client
	Seal Sealer
	// Domain is the name that passkeys are for; empty: localhost.
	Domain string
	// Tiles is the operator's tile server, if there is one.
	Tiles Tiles
	// Bridges runs the bridges that there are. nil: none runs.
	Bridges *bridge.Service
	// MQTT serves a WebSocket on which a browser speaks MQTT. nil: there are no live messages.
	MQTT http.HandlerFunc
	// Trace runs the traces of clients.
	Trace *packettrace.Service
	// Standings returns the server's certificate authorities. nil: they are not shown.
	Standings func(context.Context) ([]ca.Standing, error)
	// Queues deletes offline sessions. nil: that is not offered.
	Queues *queueadmin.Service
	// Fleet finds devices.
	Fleet *bulk.Service
	Stop  <-chan struct{} // closed when the server is about to stop; nil: never

	Limits quota.Limits // what holds for everybody; zero: quota.Defaults()
	// Usage returns how much of its limits an organisation uses now or, unless
	// typ is empty, the devices of a type; LimitEvents who reached which, latest
	// first. nil: there is no page about limits.
	Usage func(ctx context.Context, org auth.OrgID, typ string) (map[quota.Limit]int64, error)
	// ClientUsage is Usage for one device. nil: its page does not have it.
	ClientUsage func(context.Context, auth.Principal) (map[quota.Limit]int64, error)
	LimitEvents func(auth.OrgID) []quota.Event
}

type server struct {
	services.Set

	history  *history.Service
	alarms   *alarm.Service
	cluster  func() health.Cluster
	banner   func(iam.Actor, auth.OrgID) []string
	backups  *backup.Service
	registry *registry.Registry
	engine   engine.Engine
	alerts   *alert.Service
	bridges  *bridge.Service
	queues   *queueadmin.Service
	fleet    *bulk.Service
	record   *audit.Log
	traces   *packettrace.Service
	mqtt     http.HandlerFunc
	usageLog *usage.Service
	reached  func() Server
	log      *slog.Logger
	domain   string
	tiles    Tiles
	oidc     *oidc.Client
	seal     Sealer
	finished ended // attempts to sign in
	stop     <-chan struct{}
	mux      *http.ServeMux
	pages    pages
	assets   map[string]asset
	manual   *manual.Manual
	streams  streams
	searches ratelimit.Limiter[struct{}] // of the manual

	boards     boardFeeds
	boardReads *fairqueue.Queue // bounds the reads of feeds, which are part of no request

	// These have the values of the constants in events.go, except in tests.
	writeIn, checkEvery time.Duration

	base        quota.Limits
	usage       func(context.Context, auth.OrgID, string) (map[quota.Limit]int64, error)
	clientUsage func(context.Context, auth.Principal) (map[quota.Limit]int64, error)
	limitEvents func(auth.OrgID) []quota.Event
	standings   func(context.Context) ([]ca.Standing, error)
}

// New returns the handler for every path that no other face answers. It fails
// only if its own templates are broken.
func New(c Config) (http.Handler, error) {
	s, err := newServer(c)
	if err != nil {
		return nil, err
	}
	return s.routes(), nil
}

func newServer(c Config) (*server, error) {
	pages, err := parsePages()
	if err != nil {
		return nil, err
	}
	assets, err := readAssets()
	if err != nil {
		return nil, err
	}
	if c.Reached == nil {
		c.Reached = func() Server { return Server{Host: "localhost", MQTTPort: 8883, URL: "https://localhost:8443"} }
	}
	return &server{Set: c.Services, history: c.History, alarms: c.Alarms, backups: c.Backups, cluster: c.Cluster, banner: c.Banner,
		registry: c.Registry, engine: c.Engine, alerts: c.Alerts, bridges: c.Bridges, traces: c.Trace, mqtt: c.MQTT, fleet: c.Fleet, record: c.Audit, usageLog: c.UsageLog, reached: c.Reached, domain: cmp.Or(c.Domain, "localhost"), oidc: c.OIDC, seal: c.Seal, log: c.Log, stop: c.Stop,
		tiles: c.Tiles, pages: pages, assets: assets, manual: manual.New(docs.Files), streams: streams{person: map[string]int{}},
		writeIn: writeIn, checkEvery: checkEvery, boardReads: &fairqueue.Queue{Total: 16, PerOrg: 4},
		base: c.Limits.Over(quota.Defaults()), usage: c.Usage, clientUsage: c.ClientUsage, limitEvents: c.LimitEvents, standings: c.Standings,
		queues: c.Queues,
	}, nil
}
