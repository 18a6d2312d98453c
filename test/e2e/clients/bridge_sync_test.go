package clients

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	api "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// oldBroker returns a Mosquitto with more settings, and a client of it.
func oldBroker(t *testing.T, settings string) (*other, *client.Client) {
	t.Helper()
	b := newOther(t, "bridge", "bob")
	b.kill()
	b.add("persistence false\n" + settings)
	b.start()
	authority, err := os.ReadFile(b.path("cert.pem"))
	require.OK(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	trust.RootCAs.AppendCertsFromPEM(authority)
	c, err := client.Dial(t.Context(), client.Config{
		Address: fmt.Sprint("127.0.0.1:", b.port), TLS: trust, ClientID: "bob", Username: "bob", Password: secret.New("secret-bob"),
	})
	require.OK(t, err)
	t.Cleanup(c.Abort)
	return b, c
}

func retainAt(t *testing.T, c *client.Client, topic, payload string, qos byte) {
	t.Helper()
	require.OK(t, c.Publish(t.Context(), client.Message{Topic: topic, Payload: []byte(payload), QoS: qos, Retain: true}))
}

// compared waits for the comparison of the bridge "old".
func (o *org) compared(t *testing.T) api.RetainedComparison {
	t.Helper()
	var b api.Bridge
	finished := require.Poll(3*time.Minute, func() bool {
		o.call(t, http.MethodGet, o.path("/bridges/old"), nil, &b)
		return !b.State.Retained.Finished.IsZero()
	})
	if !finished {
		t.Fatalf("there is no comparison: %+v", b.State)
	}
	return b.State.Retained
}

func TestBridgeSync(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	for name, test := range map[string]func(*testing.T, *org){
		"beyond the queue": syncBeyondQueue, "left behind": syncLeftBehind, "one session": syncWithOneSession, "cut list": syncCutList,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, s.org(t, "plain"))
		})
	}
}

// Mosquitto drops the retained messages that exceed a subscriber's queue (its issues 1517 and 2196).
func syncBeyondQueue(t *testing.T, o *org) {
	const n = 900
	b, c := oldBroker(t, "max_queued_messages 100\n")
	for i := range n {
		retainAt(t, c, fmt.Sprint("site/", i), fmt.Sprint(i), byte(i%3))
	}
	watch := b.sub("bob", "-R", "-t", "#")
	o.bridge(t, b, "old", nil, topics("both", "#", 2, "moved/", "site/"))
	if got := o.compared(t); got.Status != "complete" || got.Same != n || got.Copied == 0 {
		t.Fatalf("%+v", got)
	}
	var stored struct{ Items []api.RetainedTopic }
	o.call(t, http.MethodGet, o.path("/retained?limit=1000"), nil, &stored)
	same(t, "stored", len(stored.Items), n)
	for _, m := range stored.Items {
		i, err := strconv.ParseInt(strings.TrimPrefix(m.Topic, "moved/"), 10, 64)
		if err != nil || m.QOS != i%3 {
			t.Fatalf("%s has QoS %d", m.Topic, m.QOS)
		}
	}
	o.mustPub(t, o.user(t, "alice"), "-q", "2", "-t", "moved/next", "-m", "x")
	same(t, "the first message that goes back", watch.line("= "), "site/next|0|0|x")
	contains(t, o.command(t)("bridge", "sync", "old", "--org", o.id), "The same here:   900")
}

// What cannot be copied is named, and comes once the cause is gone.
func syncLeftBehind(t *testing.T, o *org) {
	b, c := oldBroker(t, "max_queued_messages 1000\n")
	retainAt(t, c, "small", "1", 1)
	retainAt(t, c, "$aws/things/a", "1", 1)
	retainAt(t, c, "zigbee2mqtt/bridge/devices", strings.Repeat("x", 1_300_000), 1)
	o.bridge(t, b, "old", nil, topics("in", "#", 0, "", ""))
	got := o.compared(t)
	if got.Status != "incomplete" || got.There != 3 || got.Missing != 2 {
		t.Fatalf("%+v", got)
	}
	contains(t, fmt.Sprint(got.Differences), "$aws/things/a", "client.packet")
	keepmq := o.command(t)
	contains(t, keepmq("bridge", "show", "old", "--org", o.id), "# in 0", "1 of 3 retained")
	contains(t, keepmq("alert", "list", "--json", "--org", o.id), "bridge.retained")

	keepmq("limit", "set", "client.packet=2000000", "client.payload=2000000", "--org", o.id)
	retainAt(t, c, "$aws/things/a", "", 1)
	o.mustPub(t, o.user(t, "alice"), "-q", "1", "-r", "-t", "small", "-m", "newer")
	o.call(t, http.MethodPost, o.path("/bridges/old/sync"), nil, nil)
	if got := o.compared(t); got.Same != 1 || got.Different != 1 || got.Missing != 0 {
		t.Fatalf("%+v", got)
	}
}

// A broker that gives the second connection the bridge's own session must not lose that session.
func syncWithOneSession(t *testing.T, o *org) {
	b, c := oldBroker(t, "use_username_as_clientid true\n")
	here := o.sub(t, o.user(t, "alice"), "-q", "1", "-t", "#")
	o.bridge(t, b, "old", nil, topics("in", "#", 1, "", ""))
	contains(t, o.compared(t).Error, "use_username_as_clientid")
	require.OK(t, c.Publish(t.Context(), client.Message{Topic: "a", Payload: []byte("1"), QoS: 1}))
	same(t, "sent while the bridge reconnects", here.line("= "), "a|1|0|1")
}

// Mosquitto drops even QoS 0 when its socket is full (its issues 2887 and 3223). Such a list must not pass
// for the whole, and the remedy that the error names must work.
func syncCutList(t *testing.T, o *org) {
	const n = 200
	b, c := oldBroker(t, "max_queued_messages 5\n")
	for i := range n {
		retainAt(t, c, fmt.Sprint("site/", i), strings.Repeat("x", 50_000), 1)
	}
	o.bridge(t, b, "old", nil, topics("in", "site/#", 1, "", ""))
	got := o.compared(t)
	if got.Same == n {
		t.Log("the network kept up")
		return
	}
	contains(t, got.Error, "max_queued_messages 1000000")
	b.add("max_queued_messages 1000000\n")
	require.OK(t, b.cmd.Process.Signal(syscall.SIGHUP))
	contains(t, o.command(t)("bridge", "sync", "old", "--org", o.id), "The same here:   200")
}
