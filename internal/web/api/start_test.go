package api_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/services/servicestest"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/internal/web/api"
)

// A fixture is a real server: the API over TLS, on a registry, an authority and
// an audit record in a SQLite file.
type fixture struct {
	engine   *partition.Local
	fleet    *bulk.Service
	url      string
	handler  http.Handler
	client   *http.Client
	roots    *x509.CertPool
	first    registry.BootstrapResult
	registry *registry.Registry
	db       store.DB
	record   *audit.Log
	log      *bytes.Buffer
	events   *quota.Log
	token    string                 // the administrator's
	watched  chan packettrace.Watch // what traces want to see
	spans    sync.Map               // route → status of the answer to the last request
}

// fixedUsage reports the same usage at any time.
type fixedUsage struct{ services.Meter }

func (fixedUsage) Usage(_ context.Context, _ auth.OrgID, typ string) (map[quota.Limit]int64, error) {
	if typ != "" {
		return map[quota.Limit]int64{quota.TypeConnections: 2}, nil
	}
	return map[quota.Limit]int64{quota.OrgConnections: 3}, nil
}

func (fixedUsage) ClientUsage(_ context.Context, p auth.Principal) (map[quota.Limit]int64, error) {
	return map[quota.Limit]int64{quota.ClientQueue: int64(len(p.ID)), quota.ClientMessageRate: 7}, nil
}

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func start(t testing.TB) *fixture {
	t.Helper()
	ctx := context.Background()
	output := &bytes.Buffer{}
	logger := slog.New(slog.NewTextHandler(output, nil))
	base := registrytest.Open(t, t.TempDir(), registry.Config{Log: logger})
	db := base.DB
	f := &fixture{log: output, events: quota.NewLog(nil), roots: base.CA.Roots(), db: db, record: base.Audit}
	f.registry = base.Registry
	var err error
	f.first, err = f.registry.Bootstrap(ctx)
	must(t, err)

	f.watched = make(chan packettrace.Watch, 9)
	f.engine = base.OpenEngine(t)
	idle, err := broker.New(broker.Config{Verifier: f.registry.Verifier, Engine: f.engine, TLS: func() *tls.Config { return new(tls.Config) }})
	must(t, err)
	shared := servicestest.New(t, base, services.Config{LimitLog: f.events}, services.Process{
		Stores:  services.Stores{Engine: f.engine.Engine},
		Brokers: func() services.Brokers { return idle },
		Observe: func(w packettrace.Watch) func() {
			f.watched <- w
			return func() {}
		},
	})
	shared.Meter = fixedUsage{shared.Meter}
	f.fleet = shared.Jobs
	handler := api.Published(base.CA, logger, api.New(api.Config{
		Services: shared, CA: base.CA, Log: logger, Version: "test",
		Span: func(r *http.Request, route, _ string) (context.Context, func(int)) {
			return r.Context(), func(status int) { f.spans.Store(route, status) }
		},
	}))
	// As in the program. Without Drain, an early refusal may reset the connection of a client that still writes.
	s := httptest.NewUnstartedServer(inflight.Drain(handler))
	cert, err := base.CA.ServerCertificate(ctx, []string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1)})
	must(t, err)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequestClientCert,
		VerifyConnection: base.CA.VerifyRenewal, MinVersion: tls.VersionTLS12}
	s.Config.ErrorLog = slog.NewLogLogger(logger.Handler(), slog.LevelInfo)
	s.StartTLS()
	t.Cleanup(s.Close)
	f.url, f.handler = s.URL, handler
	f.client = f.with(nil)
	f.token = f.signIn(t)
	return f
}

// with returns a client that presents a certificate, if it is given one.
func (f *fixture) with(cert *tls.Certificate) *http.Client {
	c := &tls.Config{RootCAs: f.roots, MinVersion: tls.VersionTLS12}
	if cert != nil {
		c.Certificates = []tls.Certificate{*cert}
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: c, DisableKeepAlives: true}}
}

func (f *fixture) signIn(t testing.TB) string {
	t.Helper()
	var out struct{ Token string }
	f.ask(t, anonymous, "POST", "/api/v1/sign-in", map[string]string{"code": f.first.CLICode.Reveal()}).is(t, 200).into(t, &out)
	return out.Token
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A caller sets who makes a request.
type caller func(*http.Request)

func anonymous(*http.Request) {}

func (f *fixture) admin(r *http.Request) { r.Header.Set("Authorization", "Bearer "+f.token) }

func application(key, token string) caller {
	return func(r *http.Request) { r.SetBasicAuth(key, token) }
}

// An answer is what came back, read to its end.
type answer struct {
	status int
	header http.Header
	body   []byte
}

// ask makes a request. A string is sent as it is, anything else as JSON.
// manager returns an API key of the first organisation that may do nearly all.
func (f *fixture) manager(t testing.TB) caller {
	t.Helper()
	var k struct{ Key, Token string }
	f.ask(t, f.admin, "POST", "/api/v1/orgs/"+string(f.first.Org.ID)+"/apps", map[string]any{"role": "manager"}).is(t, 201).into(t, &k)
	return application(k.Key, k.Token)
}

func (f *fixture) ask(t testing.TB, who caller, method, path string, in any) answer {
	t.Helper()
	var body io.Reader
	switch in := in.(type) {
	case nil:
	case string:
		body = bytes.NewReader([]byte(in))
	default:
		b, err := json.Marshal(in)
		must(t, err)
		body = bytes.NewReader(b)
	}
	req, err := http.NewRequest(method, f.url+path, body)
	must(t, err)
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	who(req)
	return f.do(t, f.client, req)
}

func (f *fixture) do(t testing.TB, c *http.Client, req *http.Request) answer {
	t.Helper()
	res, err := c.Do(req)
	must(t, err)
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	must(t, err)
	return answer{res.StatusCode, res.Header, b}
}

// is checks the status; a refusal must be a problem document.
func (a answer) is(t testing.TB, status int) answer {
	t.Helper()
	if a.status != status {
		t.Fatalf("got status %d, want %d: %s", a.status, status, a.body)
	}
	if status >= 400 {
		a.problem(t)
	}
	return a
}

func (a answer) into(t testing.TB, out any) {
	t.Helper()
	if err := json.Unmarshal(a.body, out); err != nil {
		t.Fatalf("decode %s: %v", a.body, err)
	}
}

type problem struct {
	Status          int
	Title, Detail   string
	Instance        string
	Errors          []struct{ Message, Location string }
	Value, Password any // must never be there
}

// problem checks that a is a problem document with everything one must have.
func (a answer) problem(t testing.TB) problem {
	t.Helper()
	var p problem
	if got := a.header.Get("Content-Type"); got != "application/problem+json" {
		t.Errorf("refusal has content type %q: %s", got, a.body)
	}
	a.into(t, &p)
	if p.Status != a.status || p.Title == "" || p.Detail == "" || p.Instance != "urn:uuid:"+a.header.Get("X-Request-Id") {
		t.Errorf("problem document is not complete: %s", a.body)
	}
	return p
}
