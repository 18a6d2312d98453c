// Package api is the REST face of KeepMQ: everything under /api/v1, and the two
// health checks.
//
// It promises that every answer of an operation is JSON that the OpenAPI
// document at /api/v1/openapi.json describes, and every refusal a problem
// document (RFC 9457) that says what is wrong without telling what the caller
// may not know. A request is authenticated before any of it is read, and what
// it may do is decided by the registry alone.
//
// It has no listener. The server in front of it must speak TLS only and set
// ReadHeaderTimeout (10 s), ReadTimeout (30 s), IdleTimeout (2 min) and
// MaxHeaderBytes (16 KiB); it must ask for client certificates without
// requiring them (tls.RequestClientCert) for /api/v1/renew to work. It
// must not set a WriteTimeout when it also serves the console, whose event
// stream has no end; the operations here bound themselves.
package api

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/bridge"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/operations/queueadmin"
	"github.com/keepmq/keepmq/internal/operations/transfer"
	"github.com/keepmq/keepmq/internal/operations/usage"
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/history/prom"
)

const (
	base    = "/api/v1"
	maxBody = 64 << 10         // bytes of a request body; a certificate request needs about 2,000
	maxURL  = 4 << 10          // bytes of path and query
	maxTime = 30 * time.Second // for one operation
)

// A Config names the parts the API stands on.
type Config struct {
	Registry *registry.Registry
	Alerts   *alert.Service
	Bridges  *bridge.Service
	Manage   *mgmt.Service
	Fleet    *bulk.Service
	Audit    *audit.Log
	Presence *presence.Service
	Twin     *twin.Service
	UsageLog *usage.Service
	Trace    *packettrace.Service
	// AuditDays is for how many days texts of audit records are kept where
	// nothing else was set; 0: for ever.
	AuditDays int
	// Span is told of every request to a route, with its number, and then of the status of
	// the answer. nil: nobody is.
	Span func(r *http.Request, route, id string) (ctx context.Context, end func(status int))
	// CA is the authority whose certificates everybody trusts here. Required.
	CA      Authorities
	Ready   func(context.Context) error // nil when the server can do its work; nil func: always
	Log     *slog.Logger
	Version string          // of the server, for the OpenAPI document
	Stop    <-chan struct{} // closed when the server is about to stop; nil: never

	Limits quota.Limits // what holds for everybody; zero: quota.Defaults()
	// Usage returns how much of its limits an organisation uses now or, unless
	// typ is empty, the devices of a type. nil func: nothing is counted.
	Usage func(ctx context.Context, org auth.OrgID, typ string) (map[quota.Limit]int64, error)
	// ClientUsage is Usage for one device, API key or MQTT user.
	ClientUsage func(context.Context, auth.Principal) (map[quota.Limit]int64, error)
	// Certificates returns the server's certificates. nil func: there are none to show.
	Certificates func() []servercert.Source
	// LimitEvents returns who reached which limit, latest first. nil func: nobody.
	LimitEvents func(auth.OrgID) []quota.Event
	// Services are those that the API and the console share. Add new ones there.
	Services services.Set
	// History has the stored readings, and Alarms watches them.
	History *history.Service
	Alarms  *alarm.Service
	// Cluster returns the state of the cluster. It may be nil.
	Cluster func() health.Cluster
	// Backups is the backups of the whole server.
	Backups *backup.Service
	// Queues lists and empties the queues of sessions.
	Queues *queueadmin.Service
	// Restart ends the connections of an organisation and, with reset, deletes what is
	// kept for its clients. nil func: none are connected.
	Restart func(ctx context.Context, org auth.OrgID, reset bool) error
	// Metrics answers with the numbers of the installation, to who may read them.
	// nil: there are none.
	Metrics http.Handler
}

type server struct {
	services.Set

	registry    *registry.Registry
	alerts      *alert.Service
	bridges     *bridge.Service
	manage      *mgmt.Service
	fleet       *bulk.Service
	audit       *audit.Log
	presence    *presence.Service
	twin        *twin.Service
	usageLog    *usage.Service
	traces      *packettrace.Service
	span        func(*http.Request, string, string) (context.Context, func(int))
	stop        <-chan struct{}
	keepDays    int
	authorities Authorities
	ready       func(context.Context) error
	log         *slog.Logger
	documents   func() (programs, people []byte) // OpenAPI, and the same as a page
	mux         *http.ServeMux
	tagged      map[string]bool // paths of what has a tag
	conditional map[string]bool // patterns of the changes that honour If-Match

	certificates func() []servercert.Source

	limits      quota.Limits
	usage       func(context.Context, auth.OrgID, string) (map[quota.Limit]int64, error)
	clientUsage func(context.Context, auth.Principal) (map[quota.Limit]int64, error)
	limitEvents func(auth.OrgID) []quota.Event
	history     *history.Service
	alarms      *alarm.Service
	cluster     func() health.Cluster
	backups     *backup.Service
	promql      *prom.API
	queues      *queueadmin.Service
	restart     func(context.Context, auth.OrgID, bool) error
	numbers     http.Handler // of the installation; nil: there are none
}

// New returns the handler for /api/, /metrics, /healthz and /readyz.
func New(c Config) http.Handler {
	s := &server{registry: c.Registry, alerts: c.Alerts, bridges: c.Bridges, manage: c.Manage, fleet: c.Fleet, audit: c.Audit, presence: c.Presence, twin: c.Twin, usageLog: c.UsageLog, traces: c.Trace, span: c.Span, stop: c.Stop, keepDays: c.AuditDays, authorities: c.CA, ready: c.Ready, log: c.Log, certificates: c.Certificates,
		limits: c.Limits.Over(quota.Defaults()), usage: c.Usage, clientUsage: c.ClientUsage, limitEvents: c.LimitEvents, restart: c.Restart, queues: c.Queues, Set: c.Services, history: c.History, alarms: c.Alarms, backups: c.Backups, cluster: c.Cluster, promql: prom.New(), numbers: c.Metrics}
	if s.registry == nil {
		s.registry = new(registry.Registry) // routes name the methods of its services
	}
	if s.ready == nil {
		s.ready = func(context.Context) error { return nil }
	}
	if s.usage == nil {
		s.usage = func(context.Context, auth.OrgID, string) (map[quota.Limit]int64, error) { return nil, nil }
	}
	if s.clientUsage == nil {
		s.clientUsage = func(context.Context, auth.Principal) (map[quota.Limit]int64, error) { return nil, nil }
	}
	if s.limitEvents == nil {
		s.limitEvents = func(auth.OrgID) []quota.Event { return nil }
	}
	if s.restart == nil {
		s.restart = func(context.Context, auth.OrgID, bool) error { return nil }
	}
	mux := http.NewServeMux()
	s.mux = mux
	a := humago.NewWithPrefix(mux, base, document(c.Version))
	s.routes(mux, a)
	forgetResponses(a.OpenAPI())
	s.documents = sync.OnceValues(func() ([]byte, []byte) { return s.writeDocuments(c.Version) })
	handler := s.wrap(mux)
	if s.Exports != nil {
		s.Exports.API = handler
		s.Exports.ShowChannels = showChannels
	}
	if s.Configuration != nil {
		s.Configuration.Connect = func(a iam.Actor) *client.Client { return transfer.Local(handler, a) }
		s.Configuration.OpenAPI = func() []byte {
			programs, _ := s.documents()
			return programs
		}
	}
	return handler
}

// document is the frame of the OpenAPI document. No page that shows it is
// served: the ready-made ones load scripts of third parties.
func document(version string) huma.Config {
	return huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info: &huma.Info{
				Title:       "KeepMQ",
				Version:     version,
				Description: "Organisations, device types, devices, API keys and the record of their changes.",
			},
			Servers: []*huma.Server{{URL: base}},
			Components: &huma.Components{
				Schemas: huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer),
				SecuritySchemes: map[string]*huma.SecurityScheme{
					"person":      {Type: "http", Scheme: "bearer", Description: "The access token of a person, from sign-in."},
					"application": {Type: "http", Scheme: "basic", Description: "An API key and its token; good for its own organisation."},
					"device":      {Type: "mutualTLS", Description: "The device's present certificate."},
				},
			},
		},
		Formats:                      map[string]huma.Format{"application/json": jsonFormat, "json": jsonFormat},
		DefaultFormat:                "application/json",
		RejectUnknownQueryParameters: true,
		Transformers:                 []huma.Transformer{hideValues},
	}
}
