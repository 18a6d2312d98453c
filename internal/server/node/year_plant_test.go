package node

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/nettest"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/edge/agent"
	"github.com/keepmq/keepmq/internal/edge/sources"
	"github.com/keepmq/keepmq/internal/server/config"
)

// pass lets simulated time pass.
func pass(t *testing.T, d time.Duration) { sleep.For(t.Context(), d) }

// A plantGateway is a computer with a counter as its sensor. The bubble's clock is the true time.
type plantGateway struct {
	mu      sync.Mutex // guards the fields below
	bootID  string
	booted  time.Time
	wrongBy time.Duration
	datable bool // the clock will be set during this boot
	taken   []takenReading
	conns   []net.Conn
	dead    bool // it has lost power
}

type takenReading struct {
	time    time.Time
	datable bool
}

// boot starts the clock in 1970, or else resumes it from the last reading.
func (g *plantGateway) boot(resume, datable bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	wall := time.Unix(0, 0)
	if resume {
		wall = g.taken[len(g.taken)-1].time.Add(g.wrongBy)
	}
	g.bootID, g.booted, g.wrongBy = rand.Text(), time.Now(), time.Until(wall)
	g.datable, g.conns, g.dead = datable, nil, false
}

func (g *plantGateway) setClock() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wrongBy = 0
}

func (g *plantGateway) clock() agent.Instant {
	g.mu.Lock()
	defer g.mu.Unlock()
	return agent.Instant{Wall: time.Now().Add(g.wrongBy).Round(0), Uptime: time.Since(g.booted), Boot: g.bootID}
}

func (g *plantGateway) read(context.Context) (map[string]any, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.taken = append(g.taken, takenReading{time.Now(), g.datable})
	return map[string]any{"n": len(g.taken) - 1}, nil
}

func (g *plantGateway) readings() []takenReading {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.taken)
}

// own closes c when the gateway loses power, or at once if it has.
func (g *plantGateway) own(c net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.conns = append(g.conns, c)
	if g.dead {
		c.Close()
	}
}

func (g *plantGateway) losePower() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.dead = true
	for _, c := range g.conns {
		c.Close()
	}
}

// A plant is a server and a gateway with the edge agent, on a network in memory.
type plant struct {
	*testing.T
	dir       string
	node      *Node
	web, mqtt atomic.Pointer[nettest.Listener]
	api       *client.Client
	org       string
	ca        []byte
	token     string // for the first start
	gateway   plantGateway

	cuts     []time.Time
	checked  int            // readings
	outcomes map[string]int // of those
}

// inPlant runs a test on a simulated clock, which starts on the morning of 1 January.
func inPlant(t *testing.T, test func(*plant)) {
	t.Setenv("GOGC", "100") // or tuneCollector would wait for the runtime, which is outside the bubble
	emptyPools()
	defer emptyPools()
	synctest.Test(t, func(t *testing.T) {
		pass(t, time.Until(time.Date(2027, time.January, 1, 6, 0, 0, 0, time.UTC)))
		test(newPlant(t))
	})
}

// emptyPools drops the content of every sync.Pool, which takes two collections.
// yamux pools its timers, and a timer must not cross the border of a bubble.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// newPlant installs the server, and enrols and configures the gateway.
func newPlant(t *testing.T) *plant {
	p := &plant{T: t, dir: t.TempDir(), outcomes: map[string]int{}}
	stopServer := p.startServer()
	defer stopServer()
	p.org, p.ca = string(p.node.first.Org.ID), p.node.ca.RootPEM()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(p.ca)
	transport := &http.Transport{DialContext: p.dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}}
	p.api = &client.Client{Server: "https://localhost:8443", HTTP: &http.Client{Transport: transport}}
	post := func(path string, in map[string]string) (out struct{ Key, Token string }) {
		require.OK(t, p.api.Do(t.Context(), http.MethodPost, path, in, &out))
		return out
	}
	org := "/orgs/" + p.org
	p.api.Token = post("/sign-in", map[string]string{"code": p.node.first.CLICode.Reveal()}).Token
	post(org+"/devices", map[string]string{"type": "sensor", "id": "gw"})
	p.token = post(org+"/devices/sensor/gw/enrolments", map[string]string{}).Token
	post(org+"/edge/gw/versions", map[string]string{"text": "sources: []\nbatch: 10s"}) // the default, but for the short interval
	key := post(org+"/apps", map[string]string{"name": "owner", "role": "owner"})
	p.api.Key, p.api.Token = key.Key, key.Token

	p.gateway.boot(false, true)
	p.gateway.setClock()
	stopAgent := p.startAgent()
	defer stopAgent()
	p.awaitStatus(func(x client.EdgeDevice) bool { return x.Progress == "applied" })
	p.token = ""
	return p
}

func (p *plant) dial(_ context.Context, _, address string) (net.Conn, error) {
	if strings.HasSuffix(address, ":8443") {
		return p.web.Load().Dial()
	}
	return p.mqtt.Load().Dial()
}

// run calls serve until stop is called.
func (p *plant) run(serve func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(p.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := serve(ctx); err != nil {
			p.Error(err)
		}
	})
	p.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func (p *plant) startServer() (stop func()) {
	c := config.Default()
	c.Data, c.Edge.Enabled = filepath.Join(p.dir, "data"), false
	c.MQTT.Listen, c.HTTPS.Listen = "127.0.0.1:0", "127.0.0.1:0"
	n, err := Open(p.Context(), c, "test", slog.New(slog.DiscardHandler))
	require.OK(p, err)
	// Waiting on a real socket would stop the simulated clock.
	require.OK(p, n.httpsListener.Close())
	front := n.front.(*ownFront)
	require.OK(p, front.listener.Close())
	p.web.Store(nettest.Listen())
	p.mqtt.Store(nettest.Listen())
	n.httpsListener = p.web.Load()
	require.OK(p, n.listenHTTPS(p.Context()))
	front.listener = tls.NewListener(p.mqtt.Load(), front.broker.TLS())
	p.node = n
	return p.run(n.Run)
}

func (p *plant) startAgent() (stop func()) {
	token := secret.New(p.token)
	c := agent.Config{
		Dir: filepath.Join(p.dir, "edge"), Server: p.api.Server, CA: p.ca, Log: slog.New(slog.DiscardHandler),
		Interval: 3 * time.Second, Sources: []sources.Source{{Name: "counter", Read: p.gateway.read}}, Clock: p.gateway.clock,
		Token: func() (secret.String, error) { return token, nil },
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := p.dial(ctx, network, address)
			if err == nil {
				p.gateway.own(conn)
			}
			return conn, err
		},
	}
	return p.run(func(ctx context.Context) error { return agent.Run(ctx, c) })
}

// cutPower stops the agent, and undoes all that it did to stop in good order.
func (p *plant) cutPower(stopAgent func()) {
	synctest.Wait()
	folder, snapshot := filepath.Join(p.dir, "edge"), filepath.Join(p.dir, "snapshot")
	p.copyFolder(folder, snapshot)
	p.cuts = append(p.cuts, time.Now())
	p.gateway.losePower()
	stopAgent()
	require.OK(p, os.RemoveAll(folder))
	require.OK(p, os.Rename(snapshot, folder))
}

func (p *plant) copyFolder(from, to string) {
	require.OK(p, os.CopyFS(to, os.DirFS(from)))
	keys, err := filepath.Glob(filepath.Join(to, "*key.pem"))
	require.OK(p, err)
	for _, key := range keys {
		require.OK(p, os.Chmod(key, 0o600)) // CopyFS keeps no modes
	}
}

// awaitStatus waits for at most three simulated minutes.
func (p *plant) awaitStatus(ok func(client.EdgeDevice) bool) client.EdgeDevice {
	for deadline := time.Now().Add(3 * time.Minute); ; pass(p.T, 5*time.Second) {
		status, err := p.api.GetEdgeDevice(p.Context(), p.org, "gw", client.GetEdgeDeviceQuery{})
		require.OK(p, err)
		if ok(status) {
			return status
		}
		if time.Now().After(deadline) {
			p.Fatalf("on %v, the gateway is not back: %+v", time.Now(), status)
		}
	}
}
