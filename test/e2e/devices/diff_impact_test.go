package devices

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// diffSays checks all that keepmq diff says about the effects of a file.
func diffSays(d *fixture.Installation, file string, want ...string) {
	d.T.Helper()
	command := d.Command("diff", "--prune", "-f", d.File("fleet.yaml", file))
	out, err := command.CombinedOutput()
	ok := command.ProcessState.ExitCode() == 3 && strings.Count(string(out), "\n  ! ") == len(want)
	for _, sentence := range want {
		ok = ok && strings.Contains(string(out), "  ! "+sentence)
	}
	if !ok {
		d.T.Errorf("diff: %v, want exactly %q in:\n%s", err, want, out)
	}
}

func applyFile(d *fixture.Installation, file string) {
	d.T.Helper()
	path := d.File("fleet.yaml", file)
	d.Keepmq("to create", "diff", "-f", path)
	if out, err := d.Command("apply", "-f", path).CombinedOutput(); err != nil {
		d.T.Fatalf("apply: %v\n%s", err, out)
	}
}

func subscribed(d *fixture.Installation, a fixture.Account, filters ...string) {
	d.T.Helper()
	c, _ := d.Raw(a, mqtt.V5, true, 0)
	d.T.Cleanup(c.Close)
	for _, filter := range filters {
		c.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: filter}}})
		if _, ok := c.Next().(*mqtt.Suback); !ok {
			d.T.Fatalf("%s cannot subscribe to %s", a.Client, filter)
		}
	}
}

func awaitOnline(d *fixture.Installation) {
	d.Await("the device counts as online", func() bool {
		var counts keepmq.DeviceCounts
		d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/device-counts", nil, &counts)
		return counts.Online == 1
	})
}

func TestDiffShowsImpactOnDevices(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	org := "/orgs/" + d.Org
	diffSays(d, "policies: {default: certificate}\nnetwork: {mode: deny, ranges: [127.0.0.0/8]}\nlimits: {client.inflight: 5}")

	applyFile(d, `{name: people, roles: [{name: watcher, permissions: ["event:receive", "device:read"]}]}`)
	var app keepmq.AppWithToken
	d.API.Call(http.MethodPost, org+"/apps", keepmq.NewApp{Role: "watcher"}, &app)
	subscribed(d, fixture.Account{Client: "a:" + d.Org + ":watch", User: app.Key, Password: app.Token}, "iot-2/type/+/id/+/evt/+/fmt/+")
	sensor := fixture.Account{Client: "d:" + d.Org + ":sensor:sensor-1", User: "use-token-auth", Password: d.Initial.Device.Token}
	subscribed(d, sensor, "iot-2/cmd/a/fmt/json")
	awaitOnline(d)

	const limited = "1 connected client would come under the new limits"
	diffSays(d, `
policies: {default: both, types: {sensor: token}}
network: {mode: deny, ranges: [192.0.2.0/24]}
gateway_limits: {client.inflight: 5}
types: [{id: new}]
edge_fleets: [{name: f, type: new, text: "backlog: in-order"}]`)
	diffSays(d, `
policies: {default: certificate}
network: {mode: allow, ranges: [192.0.2.0/24]}
limits: {org.connections: 1}
device_limits: {client.inflight: 5}
application_limits: {client.inflight: 5}
roles: [{name: watcher, permissions: ["device:read"]}]
types:
  - id: sensor
    limits: {client.inflight: 4}
    commands: {commands: [{name: stop}]}
    event_schema: {schema: {type: object}, on_invalid: refuse}`,
		"1 connected device would be disconnected", "2 connected clients would be disconnected",
		"2 connected clients would come under", "org.connections would be 1, but its usage is 2", limited, limited, limited,
		"The role of 1 connected application would lose event:receive",
		"New commands for 1 online device", "Events of 1 online device would be refused")

	applyFile(d, "groups: [{id: hall}]")
	d.Typed("group add hall sensor:sensor-1", "")
	diffSays(d, "groups: []", "1 online device would stay connected")
}

func TestDiffShowsImpactOnEdgeDevices(t *testing.T) {
	t.Parallel()
	d := fixture.NewFleet(t)
	var enrolment struct{ Token string }
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/devices/sensor/sensor-1/enrolments", struct{}{}, &enrolment)
	defer d.Edge(enrolment.Token)()
	applyFile(d, `edge_fleets: [{name: f, type: sensor, soak: 0s, text: "backlog: in-order"}]`)
	d.Await("the device runs the template", func() bool {
		var fleet keepmq.EdgeFleet
		d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/edge-fleets/f", nil, &fleet)
		return fleet.Devices["healthy"] == 1
	})
	diffSays(d, `edge_fleets: [{name: f, type: sensor, text: "backlog: in-order"}]`)
	diffSays(d, `edge_fleets: [{name: f, type: sensor, text: "backlog: in-order # two"}]`, "1 device would get a new configuration")
	diffSays(d, `edge_fleets: []`, "1 device would leave the fleet")
}

func TestDiffShowsImpactOnFreeTopics(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	applyFile(d, `
name: base
types: [{id: meter, mapping: {events: ["site/{device}/data"]}}]
any_client_id: true
topic_rules: [{action: subscribe, filter: news}, {action: subscribe, filter: "own/%c"}]`)
	d.API.Call(http.MethodPatch, "/orgs/plain1/users/someone", map[string]any{"rules": []keepmq.Rule{{Action: "publish", Filter: "up"}}}, nil)
	subscribed(d, d.Someone("a"), "news", "own/a")
	subscribed(d, d.Someone("b+"), "news")
	diffSays(d, `any_client_id: false`, "1 connected client would lose a subscription")
	diffSays(d, `topic_rules: []`, "2 connected clients would lose a subscription")
	diffSays(d, `topic_rules: [{action: subscribe, filter: "#"}, {action: publish, filter: "%c", deny: true}]`,
		"1 connected client would be disconnected", "1 connected client would come under other rules")

	var meter struct{ Token string }
	d.API.Call(http.MethodPost, "/orgs/plain1/devices", keepmq.NewDevice{Type: "meter", ID: "m1"}, &meter)
	subscribed(d, fixture.Account{Client: "d:plain1:meter:m1", User: "use-token-auth", Password: meter.Token})
	awaitOnline(d)
	diffSays(d, `network: {mode: allow, ranges: [192.0.2.0/24]}`, "3 connected clients would be disconnected")
	diffSays(d, `types: [{id: meter, mapping: {events: ["plant/{device}"]}}]`, "1 online device would come under the new mapping")
}

func TestDiffShowsDiscardedMessages(t *testing.T) {
	t.Parallel()
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"))
	// The address guard keeps this bridge from dialling, so its messages wait.
	bridge := fmt.Sprintf(`bridges: [{name: b, address: "localhost:%d", routes: [{direction: out, filter: "#", qos: 1}]}]`, d.Server.MQTTPort)
	const route = "\nroutes: [{name: r, from: up, to: \"topic:copy\"}]"
	applyFile(d, bridge+route)
	d.Typed("route pause r", "paused")
	d.Await("the bridge has its session", func() bool {
		var b keepmq.Bridge
		d.API.Call(http.MethodGet, "/orgs/plain1/bridges/b", nil, &b)
		return strings.HasPrefix(b.State.Error, "there")
	})
	c, _ := d.Raw(d.Someone("a"), mqtt.V5, true, 0)
	defer c.Close()
	c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("up"), Payload: []byte("1")})
	c.Acknowledgement()
	d.Await("the route has a backlog", func() bool {
		var r keepmq.Route
		d.API.Call(http.MethodGet, "/orgs/plain1/routes/r", nil, &r)
		return r.Status.Lag == 1
	})
	diffSays(d, strings.Replace(bridge, "#", "other", 1)+route, "Of 1 waiting message, any that")
	diffSays(d, bridge, "1 waiting message would be discarded")
	diffSays(d, route, "1 waiting message would be discarded")
	d.Keepmq("No differences", "diff", "-f", d.File("fleet.yaml", bridge+route))
	d.Keepmq("bridges.allow", "diff", "-f", d.File("fleet.yaml", strings.Replace(bridge, "localhost", "127.0.0.1", 1)))
}
