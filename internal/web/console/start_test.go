package console_test

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/device/bulk"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oidc"
	"github.com/keepmq/keepmq/internal/iam/oidc/oidctest"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/operations/orgconfig"
	"github.com/keepmq/keepmq/internal/operations/packettrace"
	"github.com/keepmq/keepmq/internal/operations/usage"
	"github.com/keepmq/keepmq/internal/services"
	"github.com/keepmq/keepmq/internal/services/servicestest"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/web/api"
	"github.com/keepmq/keepmq/internal/web/console"
)

// A fixture is a real console over TLS, on a registry in a SQLite file and the
// embedded engine on disk.
type fixture struct {
	brokers  idleBrokers
	watched  chan packettrace.Watch // what traces want to see
	url      string
	handler  http.Handler
	client   *http.Client // follows no redirects and keeps cookies
	registry *registry.Registry
	services *services.Set
	engine   engine.Engine
	first    registry.BootstrapResult
	stop     chan struct{}
	events   *quota.Log
	presence *presence.Service
	latest   *lastevent.Service
	alerts   *alert.Service
	alarms   *alarm.Service
	fleet    *bulk.Service
	readings *tsdb.Store
	db       store.DB
	record   *audit.Log
	admin    iam.Actor
	provider *oidctest.Provider
	token    string
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fixedUsage reports the same usage at any time.
type fixedUsage struct{ services.Meter }

func (fixedUsage) Usage(context.Context, auth.OrgID, string) (map[quota.Limit]int64, error) {
	return map[quota.Limit]int64{quota.OrgConnections: 12}, nil
}

func (fixedUsage) ClientUsage(context.Context, auth.Principal) (map[quota.Limit]int64, error) {
	return map[quota.Limit]int64{quota.ClientQueue: 4242}, nil
}

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func start(t testing.TB) *fixture { return startWith(t, console.StreamTimes{}) }

// startWith is start with other times for streams.
func startWith(t testing.TB, times console.StreamTimes) *fixture {
	t.Helper()
	ctx := context.Background()
	base := registrytest.New(t)
	db, log, ring := base.DB, base.Log, base.Ring
	f := &fixture{stop: make(chan struct{}), events: quota.NewLog(nil)}
	f.registry = base.Registry
	var err error
	f.first, err = f.registry.Bootstrap(ctx)
	must(t, err)
	e, err := partition.OpenLocal(ctx, base.EngineOptions())
	must(t, err)
	t.Cleanup(func() { must(t, e.Close()) })
	f.engine = e
	f.db, f.record = db, base.Audit
	f.provider = oidctest.New(t)
	f.watched = make(chan packettrace.Watch, 9)
	idle, err := broker.New(broker.Config{Verifier: f.registry.Verifier, Engine: e, TLS: func() *tls.Config { return new(tls.Config) }})
	must(t, err)
	f.brokers.Brokers = idle
	shared := servicestest.New(t, base, services.Config{
		LimitLog: f.events,
		Webhooks: webhook.New(webhook.Guard{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}, nil),
		URL:      func() string { return f.url },
	}, services.Process{
		Stores:  services.Stores{Engine: e.Engine},
		Brokers: func() services.Brokers { return &f.brokers },
		Observe: func(w packettrace.Watch) func() {
			f.watched <- w
			return func() {}
		},
	})
	shared.Meter = fixedUsage{shared.Meter}
	shared.UsageLog.One = func(auth.OrgID) usage.Counters { return usage.Counters{Connections: 4321} }
	f.services, f.alerts, f.alarms, f.fleet = shared, shared.Alerts, shared.Alarms, shared.Jobs
	f.presence, f.latest, f.readings = shared.Presence, shared.Latest, shared.Readings.(*tsdb.Store)
	// The API gives the configuration service its client. Few tests need that, and it takes long to build.
	inner := *shared
	inner.Configuration, inner.Exports = new(orgconfig.Service), nil
	buildAPI := sync.OnceFunc(func() {
		api.New(api.Config{Services: &inner, CA: base.CA, Log: log})
	})
	shared.Configuration.Connect = func(a iam.Actor) *client.Client { return inner.Configuration.Connect(a) }
	shared.Configuration.OpenAPI = func() []byte {
		buildAPI()
		return inner.Configuration.OpenAPI()
	}
	h, err := console.NewWith(console.Config{
		Services: shared, Standings: base.CA.Standings, OIDC: oidc.New(f.provider.Client()), Seal: ring, Log: log, Stop: f.stop,
	}, times)
	must(t, err)

	s := httptest.NewUnstartedServer(inflight.Drain(h))
	cert, err := base.CA.ServerCertificate(ctx, []string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1)})
	must(t, err)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12}
	s.Config.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelInfo)
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	f.url, f.handler = s.URL, h
	jar, err := cookiejar.New(nil)
	must(t, err)
	f.client = &http.Client{
		Jar:           jar,
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: base.CA.Roots(), MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.Cleanup(f.client.CloseIdleConnections)
	return f
}

// An answer is what came back, read to its end.
type answer struct {
	status int
	header http.Header
	body   string
}

// post sends a form.
func (f *fixture) post(t testing.TB, path string, values url.Values, header ...string) answer {
	t.Helper()
	return f.send(t, "POST", path, strings.NewReader(values.Encode()), append([]string{"Content-Type", "application/x-www-form-urlencoded"}, header...)...)
}

func (f *fixture) do(t testing.TB, method, path string, header ...string) answer {
	t.Helper()
	return f.send(t, method, path, nil, header...)
}

func (f *fixture) send(t testing.TB, method, path string, body io.Reader, header ...string) answer {
	t.Helper()
	req, err := http.NewRequest(method, f.url+path, body)
	must(t, err)
	if method == "POST" {
		req.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := f.client.Do(req)
	must(t, err)
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	must(t, err)
	return answer{res.StatusCode, res.Header, string(b)}
}

func (a answer) is(t testing.TB, status int) answer {
	t.Helper()
	if a.status != status {
		t.Fatalf("got status %d, want %d: %s", a.status, status, a.body)
	}
	return a
}

func (a answer) says(t testing.TB, text string) answer {
	t.Helper()
	if !strings.Contains(a.body, text) {
		t.Fatalf("the page does not say %q: %s", text, a.body)
	}
	return a
}

// signIn uses the first link, and remembers the session for direct questions.
func (f *fixture) signIn(t testing.TB) {
	t.Helper()
	f.do(t, "POST", "/sign-in/"+f.first.ConsoleCode.Reveal()).is(t, http.StatusSeeOther)
	u, err := url.Parse(f.url)
	must(t, err)
	for _, c := range f.client.Jar.Cookies(u) {
		if c.Name == "__Host-keepmq" {
			f.token = c.Value
		}
	}
	f.admin = iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: f.first.Administrator.ID}, Admin: true}
}

// publish sends a message into the engine as a device does through the broker.
func (f *fixture) publish(t testing.TB, org auth.OrgID, name, payload string) {
	t.Helper()
	n, err := topic.ParseName(name)
	must(t, err)
	done := make(chan error, 1)
	f.engine.Publish(context.Background(), &engine.Message{Org: org, Topic: n, Payload: []byte(payload),
		From: auth.Principal{Org: org, Kind: auth.Device, ID: "sensor:sensor-1"}}, func(err error) { done <- err })
	must(t, <-done)
}

// idleBrokers is a broker without a listener. A test may have it list one connection.
type idleBrokers struct {
	services.Brokers
	client atomic.Pointer[broker.Client]
}

func (b *idleBrokers) ListClients(ctx context.Context, org auth.OrgID) ([]broker.Client, error) {
	if c := b.client.Load(); c != nil {
		return []broker.Client{*c}, nil
	}
	return b.Brokers.ListClients(ctx, org)
}
