package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/client"
)

// alertsSay waits until the organisation's alerts contain all texts.
func (o *org) alertsSay(t *testing.T, texts ...string) {
	t.Helper()
	keepmq := o.command(t)
	require.EventuallyOK(t, timeout, "the alert is raised", func() error {
		alerts := keepmq("alert", "list", "--json", "--org", o.id)
		for _, text := range texts {
			if !strings.Contains(alerts, text) {
				return fmt.Errorf("no %q in %s", text, alerts)
			}
		}
		return nil
	})
}

func TestBridgeReportsDiscardedMessages(t *testing.T) {
	t.Parallel()
	o := start(t, "--config", allowLoopback(t)).org(t, "plain")
	far := roomyMosquitto(t, "max_packet_size 1000\n")
	here := newBridgeEnd(t, "KeepMQ", o.mqttAddress(), o.TLS(), o.user(t, "tester"))
	o.bridge(t, far, "site", nil, topics("out", "out/#", 1, "", ""))
	o.becomes(t, "site", "connected")
	large := client.Message{Topic: "out/large", Payload: make([]byte, 2000), QoS: 1}
	here.publish(large, large)
	o.alertsSay(t, "bridge.dropped", "so far: 2", "exceeds what the server takes")
	contains(t, o.command(t)("bridge", "list", "--org", o.id), "2 discarded")
}

func TestBridgeReportsALostSession(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	far := roomyMosquitto(t, "")
	losing := s.org(t, "plain")
	losing.bridge(t, far, "site", nil, topics("in", "in/#", 1, "", ""))
	losing.becomes(t, "site", "connected")
	far.kill()
	losing.becomes(t, "site", "waiting")

	// A bridge that has never been connected has lost nothing.
	fresh := s.org(t, "plain")
	fresh.bridge(t, far, "site", nil, topics("in", "in/#", 1, "", ""))
	fresh.becomes(t, "site", "waiting")
	far.start()
	fresh.becomes(t, "site", "connected")
	losing.alertsSay(t, "bridge.gap", "of the outage from ")
	keepmq := fresh.command(t)
	keepmq("bridge", "disable", "site", "--org", fresh.id) // which raises what is due
	if alerts := keepmq("alert", "list", "--json", "--org", fresh.id); strings.Contains(alerts, "bridge.gap") {
		t.Errorf("a new bridge has an alert: %s", alerts)
	}
}
