package node

import (
	"context"
	"net/http"

	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/integration/compat/cloudmqtt"
	"github.com/keepmq/keepmq/internal/integration/compat/watson"
	"github.com/keepmq/keepmq/internal/ota/deviceapi"
	"github.com/keepmq/keepmq/internal/web/api"
	"github.com/keepmq/keepmq/internal/web/console"
)

// openWeb builds the front ends of the HTTPS port, and gives each its paths.
func (n *Node) openWeb(context.Context) error {
	s := n.services
	providers, err := signInClient(n.config)
	if err != nil {
		return err
	}
	pages, err := console.New(console.Config{
		Services:  s,
		Cluster:   n.cluster.status,
		Banner:    n.control.banner,
		Standings: n.ca.Standings,
		Reached:   n.reached,
		MQTT:      n.front.serveBrowser,
		OIDC:      providers,
		Seal:      n.ring,
		PublicURL: n.config.HTTPS.URL,
		Domain:    n.config.Domain,
		Tiles:     console.Tiles{URL: n.config.Map.Tiles, Attribution: n.config.Map.Attribution},
		Log:       n.log,
		Stop:      n.stopping,
	})
	if err != nil {
		return err
	}
	metrics, count := n.metrics(n.version)
	rest := api.New(api.Config{
		Services:     s,
		Cluster:      n.cluster.status,
		CA:           rollover{n.ca, n},
		Certificates: n.tls.certificates.Sources,
		AuditDays:    n.config.Audit.KeepDays,
		Ready:        n.ready,
		Metrics:      metrics,
		Span:         n.spans.Request,
		Version:      n.version,
		Log:          n.log,
		Stop:         n.stopping,
	})
	mux := http.NewServeMux()
	mux.Handle("/api/", count(rest))
	mux.Handle(link.Path, rest) // these two last for hours, and would spoil the request times
	mux.Handle("/api/v1/orgs/{org}/tunnels/{id}/stream", rest)
	mux.Handle("/metrics", rest)
	forWatson := watson.New(watson.Config{
		Registry: s.Registry, Manage: s.Manage, Presence: s.Presence, Latest: s.Latest, Twin: s.Twin, Outlet: s.Forwarding,
		Ready: n.ready, Domain: n.config.Domain, Log: n.log,
	})
	mux.Handle("/api/v0002", count(forWatson))
	mux.Handle("/api/v0002/", count(forWatson))
	forCloudMQTT := count(cloudmqtt.New(n.cloudMQTT()))
	mux.Handle("/cloudmqtt/", forCloudMQTT)
	mux.Handle("/api/instances", forCloudMQTT)
	mux.Handle("/api/instances/", forCloudMQTT)
	updates := deviceapi.New(deviceapi.Config{
		Verifier: s.Registry.Verifier, Artifacts: s.Artifacts, Rollouts: s.Rollouts, Presence: s.Presence, Log: n.log, Conn: connOf,
	})
	mux.Handle("/ota/", updates)
	mux.Handle("/hawkbit/", updates)
	mux.Handle("/oauth/", rest)
	mux.Handle("/.well-known/est/", rest)
	mux.Handle("/.well-known/oauth-authorization-server", rest)
	mux.Handle("/.well-known/jwks.json", rest)
	mux.Handle("GET "+securityTxtPath, securityTxt(n.config.Security))
	mux.Handle("/healthz", rest)
	mux.Handle("/readyz", n.readyWithoutDatabase(rest))
	mux.Handle("/", pages)
	n.https = newWebServer(withinBudget(n.budget, api.Published(n.ca, n.log, api.Strict(mux))), n.log)
	return nil
}
