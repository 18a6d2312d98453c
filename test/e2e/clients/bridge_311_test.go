package clients

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
)

func TestBridgeWithMQTT311(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	o, b, keepmq := s.org(t, "plain"), newOther(t, "bridge", "bob"), s.command(t)
	keepmq("limit", "set", "client.packet=2000", "--org", o.id)
	alice := o.user(t, "alice")
	here, there := s.sub(t, alice, "-q", "2", "-t", "down/#"), b.sub("bob", "-V", "mqttv311", "-q", "2", "-t", "up/#")
	o.bridge(t, b, "old", map[string]any{"mqtt_version": "3.1.1", "client": "site-4"},
		topics("out", "up/#", 2, "", ""), topics("in", "down/#", 2, "", ""))
	o.becomes(t, "old", "connected")
	b.pub("bob", "-q", "1", "-t", "down/large", "-m", strings.Repeat("x", 3000))
	for _, q := range []string{"0", "1", "2"} {
		s.mustPub(t, alice, "-q", q, "-t", "up/a", "-m", q)
		same(t, "out", there.line("= "), "up/a|"+q+"|0|"+q)
		b.pub("bob", "-q", q, "-t", "down/a", "-m", q)
		same(t, "in", here.line("= "), "down/a|"+q+"|0|"+q)
	}
	same(t, "too large", o.state(t, "old").State.Lost, 1)
	log, _ := os.ReadFile(b.path("log"))
	contains(t, string(log), "New bridge connected")
	contains(t, string(log), "as site-4 (p2, c0")

	// The backlog is larger than Mosquitto's window, which it cannot announce.
	keepmq("bridge", "disable", "old", "--org", o.id)
	s.mustPub(t, alice, "-q", "2", "-t", "up/a", "-m", "queued", "--repeat", "60")
	keepmq("bridge", "enable", "old", "--org", o.id)
	for range 60 {
		same(t, "backlog", there.line("= "), "up/a|2|0|queued")
	}

	contains(t, fmt.Sprint(o.api.Do(http.MethodPost, o.path("/bridges/old/sync"), nil, nil)), "needs MQTT 5")
	contains(t, keepmq("bridge", "set", "old", "--keep-alive", "30", "--org", o.id), "3.1.1")
	contains(t, keepmq("org", "dump", "--org", o.id), "mqtt_version: 3.1.1")
	keepmq("bridge", "set", "old", "--mqtt-version", "5", "--topic", "# both", "--org", o.id)
}
