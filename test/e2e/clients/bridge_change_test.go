package clients

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A changed bridge keeps its queue (Mosquitto's issue 2567), and drops the subscriptions of removed routes.
func TestBridgeChange(t *testing.T) {
	t.Parallel()
	s := start(t, "--config", allowLoopback(t))
	o, b := s.org(t, "plain"), newOther(t, "bridge", "bob")
	alice, path := o.user(t, "alice"), o.path("/bridges/plant")
	publish := func(topic string) { s.mustPub(t, alice, "-V", "mqttv5", "-q", "1", "-t", topic, "-m", "x") }
	o.bridge(t, b, "plant", nil, topics("out", "#", 1, "up/", "site/"), topics("both", "old/#", 1, "", ""))
	o.becomes(t, "plant", "connected")
	var before, after keepmq.Bridge
	o.call(t, http.MethodPatch, path, map[string]bool{"disabled": true}, &before)
	require.EventuallyOK(t, timeout, "the bridge has disconnected", func() error {
		var connected struct{ Items []any }
		o.call(t, http.MethodGet, o.path("/clients"), nil, &connected)
		if len(connected.Items) > 0 {
			return fmt.Errorf("still connected: %v", connected.Items)
		}
		return nil
	})
	o.becomes(t, "plant", "stopped")
	publish("old/waits")
	publish("up/waits")

	change := keepmq.BridgeChange{Name: "plant", Address: before.Address, Username: "bridge", Routes: []keepmq.BridgeRoute{
		{Direction: "out", Filter: "#", QOS: 1, Local: "up/", Remote: "new/"},
		{Direction: "in", Filter: "orders/#", QOS: 1},
	}}
	if err := o.api.Do(http.MethodPut, path, change, nil); err == nil || !strings.Contains(err.Error(), "stored password") {
		t.Fatalf("another authority with the stored password: %v", err)
	}
	change.Authority = before.Authority
	o.call(t, http.MethodPut, path, change, &after)
	same(t, "what stays", []any{after.Disabled, after.Client, after.Key}, []any{true, before.Client, before.Key})
	there := b.sub("bob", "-q", "1", "-t", "#", "-T", "orders/#", "-T", "old/there")
	here := s.sub(t, alice, "-V", "mqttv5", "-q", "1", "-t", "orders/#")
	o.call(t, http.MethodPatch, path, map[string]bool{"disabled": false}, nil)
	same(t, "what waited", there.line("= "), "new/waits|1|0|x")
	o.becomes(t, "plant", "connected")

	// Neither side sends on the removed route, or these would count as lost.
	publish("old/here")
	publish("up/next")
	same(t, "out", there.line("= "), "new/next|1|0|x")
	b.pub("bob", "-q", "1", "-t", "old/there", "-m", "x")
	b.pub("bob", "-q", "1", "-t", "orders/a", "-m", "x")
	same(t, "in", here.line("= "), "orders/a|1|0|x")
	same(t, "lost", o.state(t, "plant").State.Lost, 1)

	// A running bridge takes a change at once.
	change.Password = new("wrong")
	o.call(t, http.MethodPut, path, change, nil)
	o.becomes(t, "plant", "waiting")
	publish("up/last")
	change.Password = new("secret-bridge")
	o.call(t, http.MethodPut, path, change, nil)
	there.line("= new/last")
}
