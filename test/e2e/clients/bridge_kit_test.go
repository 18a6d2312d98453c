package clients

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/client"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/server"
)

// timeout bounds the wait for anything that must happen.
const timeout = patience

// A bridgeKind says who makes a bridge between KeepMQ and Mosquitto, and how.
type bridgeKind struct {
	ours    bool // KeepMQ makes it
	version mqtt.Version
	plain   bool // with try_private and notifications off, so that CONNECT shows nothing of a bridge
}

var bridgeKinds = []bridgeKind{
	{ours: true, version: mqtt.V311}, {ours: true, version: mqtt.V5},
	{version: mqtt.V311}, {version: mqtt.V5}, {version: mqtt.V311, plain: true},
}

func (k bridgeKind) String() string {
	name := "from Mosquitto with "
	if k.ours {
		name = "from KeepMQ with "
	}
	if k.plain {
		name += "plain "
	}
	return name + k.version.String()
}

// A bridgedRoute is a line "topic" of the broker that makes the bridge.
type bridgedRoute struct {
	direction, filter string
	qos               int
}

// The ends of a bridge.
const (
	dialling = 0
	dialled  = 1
)

// A bridgedPair is two brokers with a bridge through a proxy. Its routes must cover in/# and out/#.
type bridgedPair struct {
	ends  [2]*bridgeEnd
	proxy *faultproxy.Proxy
	link  func() // lets the bridge connect for the first time
}

// mosquittoPair returns two Mosquittos. Their windows are wide, or each would drop a part of what the other sends with QoS 2.
func mosquittoPair(t *testing.T, kind bridgeKind, routes []bridgedRoute) *bridgedPair {
	const wide = "max_inflight_messages 20000\n"
	p := newBridgedPair(t)
	far := roomyMosquitto(t, wide)
	bridge := p.connection(t, far.address(), far.path("cert.pem"), account{User: "any", Password: "any"}, kind, routes)
	p.ends = [2]*bridgeEnd{dialling: roomyMosquitto(t, wide+bridge).end(), dialled: far.end()}
	return p
}

// keepMQPair returns an organisation and a Mosquitto.
func keepMQPair(t *testing.T, o *org, kind bridgeKind, routes []bridgedRoute) *bridgedPair {
	p := newBridgedPair(t)
	ours := newBridgeEnd(t, "KeepMQ", o.mqttAddress(), o.TLS(), o.user(t, "tester"))
	if !kind.ours {
		p.ends[dialled] = ours
		p.ends[dialling] = roomyMosquitto(t, p.connection(t, o.mqttAddress(), o.CAFile, o.user(t, "site"), kind, routes)).end()
		return p
	}
	far := roomyMosquitto(t, "")
	p.ends = [2]*bridgeEnd{dialling: ours, dialled: far.end()}
	settings := map[string]any{"address": p.forward(t, far.address()), "mqtt_version": map[mqtt.Version]string{mqtt.V311: "3.1.1", mqtt.V5: "5"}[kind.version]}
	var all []map[string]any
	for _, r := range routes {
		all = append(all, topics(r.direction, r.filter, r.qos, "", ""))
	}
	p.link = func() {
		p.proxy.Resume()
		o.bridge(t, far, "site", settings, all...)
	}
	return p
}

func newBridgedPair(t *testing.T) *bridgedPair {
	p := &bridgedPair{proxy: faultproxy.New(t)}
	p.proxy.Hang()
	p.link = p.reconnect
	return p
}

func (p *bridgedPair) forward(t *testing.T, address string) string {
	t.Helper()
	through, err := p.proxy.Forward(address)
	require.OK(t, err)
	return through
}

// connection returns the configuration of a Mosquitto's bridge.
func (p *bridgedPair) connection(t *testing.T, address, authority string, a account, kind bridgeKind, routes []bridgedRoute) string {
	text := fmt.Sprintf("connection site\naddress %s\nbridge_cafile %s\nbridge_insecure true\nremote_username %s\nremote_password %s\nrestart_timeout 1\n",
		p.forward(t, address), authority, a.User, a.Password)
	if kind.version == mqtt.V5 {
		text += "bridge_protocol_version mqttv50\n"
	}
	if kind.plain {
		text += "try_private false\nnotifications false\n"
	}
	for _, r := range routes {
		text += fmt.Sprintf("topic %s %s %d\n", r.filter, r.direction, r.qos)
	}
	return text
}

// reconnect ends an outage. What was under way is lost.
func (p *bridgedPair) reconnect() {
	p.proxy.Cut()
	p.proxy.Resume()
}

// settle waits until the bridge is connected, and has passed on all that was published or replayed.
// Each marker follows whatever the previous one has caused.
func (p *bridgedPair) settle() {
	for _, from := range []int{dialling, dialled, dialling, dialled} {
		name, marker := [...]string{dialling: "out/marker", dialled: "in/marker"}[from], rand.Text()
		require.EventuallyOK(p.ends[from].t, timeout, "the marker arrives", func() error {
			if slices.Contains(p.ends[1-from].received(name), marker) {
				return nil
			}
			p.ends[from].publish(client.Message{Topic: name, Payload: []byte(marker), QoS: 1}) // the bridge may not have subscribed yet
			return fmt.Errorf("%s does not reach %s", name, p.ends[1-from].name)
		})
	}
}

// roomyMosquitto starts a Mosquitto that takes any password, has long queues, and forgets all when it stops.
func roomyMosquitto(t *testing.T, more string) *other {
	need(t, "mosquitto")
	o := &other{t: t, dir: t.TempDir(), port: server.FreePort(t)}
	o.certificate()
	o.file("conf", fmt.Sprintf("listener %d 127.0.0.1\ncertfile %s\nkeyfile %s\nallow_anonymous true\nuser root\nmax_queued_messages 100000\nset_tcp_nodelay true\n%s",
		o.port, o.path("cert.pem"), o.path("key.pem"), more))
	o.start()
	t.Cleanup(o.kill)
	return o
}

func (o *other) address() string { return fmt.Sprint("127.0.0.1:", o.port) }

func (o *other) clientTLS() *tls.Config {
	authority, err := os.ReadFile(o.path("cert.pem"))
	require.OK(o.t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost", MinVersion: tls.VersionTLS12}
	config.RootCAs.AppendCertsFromPEM(authority)
	return config
}

func (o *other) end() *bridgeEnd {
	return newBridgeEnd(o.t, "Mosquitto", o.address(), o.clientTLS(), account{User: "tester", Password: "any"})
}

// A bridgeEnd is a publisher and a subscriber of everything at one broker.
type bridgeEnd struct {
	t         *testing.T
	name      string
	config    client.Config
	publisher *client.Client

	mu  sync.Mutex          // guards got
	got map[string][]string // payloads by topic
}

func newBridgeEnd(t *testing.T, name, address string, config *tls.Config, a account) *bridgeEnd {
	e := &bridgeEnd{t: t, name: name, got: map[string][]string{}}
	e.config = client.Config{Address: address, TLS: config, Username: a.User, Password: secret.New(a.Password), CleanStart: true}
	var reader sync.WaitGroup
	t.Cleanup(reader.Wait)
	e.publisher = e.dial()
	subscriber := e.dial()
	_, err := subscriber.Subscribe(t.Context(), mqtt.Subscription{Filter: "#", QoS: 1})
	e.must(err)
	reader.Go(func() {
		for {
			m, err := subscriber.Receive(t.Context())
			if err != nil {
				return
			}
			e.mu.Lock()
			e.got[m.Topic] = append(e.got[m.Topic], string(m.Payload))
			e.mu.Unlock()
		}
	})
	return e
}

func (e *bridgeEnd) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatalf("%s: %v", e.name, err)
	}
}

func (e *bridgeEnd) dial() *client.Client {
	e.t.Helper()
	config := e.config
	config.ClientID = rand.Text()
	c, err := client.Dial(e.t.Context(), config)
	e.must(err)
	e.t.Cleanup(c.Abort)
	return c
}

// publish returns when the broker has taken all messages.
func (e *bridgeEnd) publish(messages ...client.Message) {
	e.t.Helper()
	const window = 10
	for chunk := range slices.Chunk(messages, window) {
		results := make(chan error, window)
		for _, m := range chunk {
			e.must(e.publisher.PublishAsync(e.t.Context(), m, func(err error) { results <- err }))
		}
		for range chunk {
			e.must(<-results)
		}
	}
	e.must(e.publisher.Publish(e.t.Context(), client.Message{Topic: "local", QoS: 1})) // behind those with QoS 0
}

func (e *bridgeEnd) received(topic string) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.got[topic])
}

// retained returns the payloads that a new subscriber gets. A live message follows the last one.
func (e *bridgeEnd) retained() map[string]string {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), timeout)
	defer cancel()
	c, end := e.dial(), "local/"+rand.Text()
	defer c.Abort()
	_, err := c.Subscribe(ctx, mqtt.Subscription{Filter: "#"})
	e.must(err)
	e.must(c.Publish(ctx, client.Message{Topic: end}))
	found := map[string]string{}
	for {
		m, err := c.Receive(ctx)
		e.must(err)
		if m.Topic == end {
			return found
		}
		if m.Retain {
			found[m.Topic] = string(m.Payload)
		}
	}
}
