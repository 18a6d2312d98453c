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
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/operations/transfer"
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/services"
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
	// Services has every service that the handlers call. Add new ones there.
	Services *services.Set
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

	// Certificates returns the server's certificates. nil func: there are none to show.
	Certificates func() []servercert.Source
	// Cluster returns the state of the cluster. It may be nil.
	Cluster func() health.Cluster
	// Metrics answers with the numbers of the installation, to who may read them.
	// nil: there are none.
	Metrics http.Handler
}

type server struct {
	*services.Set

	registry *registry.Registry // the same as Registry

	span        func(*http.Request, string, string) (context.Context, func(int))
	stop        <-chan struct{}
	keepDays    int
	authorities Authorities
	ready       func(context.Context) error
	log         *slog.Logger
	documents   func() (programs, people []byte) // OpenAPI, and the same as a page
	mux         *http.ServeMux
	schemas     huma.Registry
	tagged      map[string]bool // paths of what has a tag
	conditional map[string]bool // patterns of the changes that honour If-Match

	certificates func() []servercert.Source

	limits  quota.Limits
	cluster func() health.Cluster
	promql  *prom.API
	numbers http.Handler // of the installation; nil: there are none
}

// New returns the handler for /api/, /metrics, /healthz and /readyz.
func New(c Config) http.Handler {
	set := c.Services
	if set == nil {
		set = &services.Set{Registry: new(registry.Registry)} // routes name the methods of its services
	}
	s := &server{
		Set:          set,
		registry:     set.Registry,
		span:         c.Span,
		stop:         c.Stop,
		keepDays:     c.AuditDays,
		authorities:  c.CA,
		ready:        c.Ready,
		log:          c.Log,
		certificates: c.Certificates,
		limits:       set.Limits.Over(quota.Defaults()),
		cluster:      c.Cluster,
		promql:       prom.New(),
		numbers:      c.Metrics,
	}
	if s.ready == nil {
		s.ready = func(context.Context) error { return nil }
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
