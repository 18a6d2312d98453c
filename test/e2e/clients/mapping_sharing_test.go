package clients

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
)

func TestSharedPresets(t *testing.T) {
	t.Parallel()
	s := start(t)
	for name, test := range map[string]func(*plant){
		"types by model": typesByModel,
		"refusals":       sharingRefusals,
		"metadata":       inheritedMetadata,
		"commands":       sharedCommands,
		"state":          sharedState,
		"one bridge":     sharedBridge,
		"one edge node":  sharedEdgeNode,
		"configuration":  sharedConfiguration,
		"routes":         sharedRoutes,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(s.plant(t))
		})
	}
}

// loraUplink returns the topic and the payload of an event of ChirpStack. tags and fields are JSON without the outer braces.
func loraUplink(id, model, tags, fields string) []string {
	return []string{
		"application/a1/device/" + id + "/event/up",
		fmt.Sprintf(`{"deviceInfo": {"deviceProfileName": %q, "tags": {%s}}, %s}`, model, tags, fields),
	}
}

const pressure2500 = `"object": {"pressure": 2500}`

func (p *plant) uplinks(c *client5, id, model, tags, fields string) {
	p.t.Helper()
	m := loraUplink(id, model, tags, fields)
	if code := c.send(m[0], 1, m[1]); code >= 0x80 {
		p.t.Fatalf("%s: %#x", m[0], code)
	}
}

func typesByModel(p *plant) {
	p.says("", "type", "create", "lora", "--preset", "chirpstack")
	p.says(`Where: +model = "PP"`, "type", "create", "pressure", "--from", "lora", "--where", `model = "PP"`)
	p.says("Where: ", "type", "create", "soil", "--preset", "chirpstack", "--where", `model like "SM*"`)
	p.says("", "type", "channel", "pressure", "pressure", "--scale", "0.001", "--unit", "bar")
	p.says("moisture", "type", "decoder", "set", "soil", "--layout", "moisture:u8")
	c := p.publishes(p.user(p.t, "chirpstack"), "application/a1/device/p1/event/join", `{}`) // too early to tell its type
	p.uplinks(c, "p1", "PP", "", pressure2500)
	p.uplinks(c, "s1", "SM-2", "", `"data": "Hw==", "fPort": 2`)
	p.uplinks(c, "x1", "Other", "", pressure2500)
	p.awaitChannels(p.t, "pressure:p1", "pressure=2.5bar")
	p.awaitChannels(p.t, "soil:s1", "moisture=31")
	p.awaitChannels(p.t, "lora:x1", "pressure=2500")

	// A device keeps its type, whatever it says later, and also after the mappings have changed.
	p.says("", "type", "set", "soil", "--register", "5")
	p.uplinks(c, "p1", "SM-2", "", `"object": {"pressure": 3000}`)
	p.uplinks(c, "x1", "PP", "", `"object": {"pressure": 3000}`)
	p.awaitChannels(p.t, "pressure:p1", "pressure=3bar")
	p.awaitChannels(p.t, "lora:x1", "pressure=3000")
	p.isOnline("pressure", "p1")

	p.says("pressure:p1 has the same topics", "device", "create", "lora:p1")
	var imported struct{ Items []struct{ Result string } }
	twice := []map[string]string{{"type": "soil", "id": "n1"}, {"type": "lora", "id": "n1"}}
	p.call(p.t, http.MethodPost, p.path("/device-imports"), map[string]any{"devices": twice}, &imported)
	if imported.Items[0].Result != "created" || imported.Items[1].Result == "created" {
		p.t.Errorf("one id in two types: %+v", imported)
	}

	p.says("", "device", "delete", "lora:x1", "--yes")
	p.says("", "device", "create", "pressure:x1")
	p.uplinks(c, "x1", "PP", "", pressure2500)
	p.awaitChannels(p.t, "pressure:x1", "pressure=2.5bar")

	p.says("lora/application", "type", "set", "lora", "--prefix", "lora")
	p.says("(?s)lora/application.*Where: ", "type", "show", "pressure")
	p.says(`shared_with`, "audit", "list", "--action", "type.mapping", "--json")
}

func sharingRefusals(p *plant) {
	p.says("", "type", "create", "pressure", "--preset", "chirpstack", "--where", `model = "PP"`)
	p.uplinks(p.publishes(p.user(p.t, "chirpstack")), "x1", "Other", "", pressure2500)
	p.alerts("device.unmapped 1 left out .* meets the condition of no type")
	p.says("Preset: ", "type", "create", "lora", "--from", "pressure")
	p.says("overlaps .* --where", "type", "create", "other", "--from", "lora")
	p.says("not found", "type", "create", "other", "--from", "nothing", "--where", `id = "a"`)
	p.says("keepmq: where", "type", "create", "other", "--from", "lora", "--where", "colour = 1")
	p.says("a new device has no gateway", "type", "create", "other", "--from", "lora", "--where", `gateway = "a:b"`)
	p.says("overlaps", "type", "set", "pressure", "--replies", "reply/{device}")
	err := p.api.Do(http.MethodPut, p.path("/types/pressure/schema"), map[string]string{"schema": `{"type":"object"}`}, nil)
	contains(p.t, fmt.Sprint(err), "both a condition and a schema")

	p.says("", "type", "create", "other")
	p.says("", "device", "create", "other:a")
	p.says("", "device", "create", "lora:a")
	p.says("has a device with the id of lora:a", "type", "set", "other", "--preset", "chirpstack", "--where", `id = "a"`)

	p.says("", "type", "create", "plug", "--preset", "tasmota")
	p.says("", "type", "create", "bulb", "--from", "plug", "--where", `id like "b*"`)
	p.says(`"bulb" shares these topics, and cannot follow`, "type", "set", "plug", "--state", "state/{device}")
}

func inheritedMetadata(p *plant) {
	p.says("", "type", "create", "lora", "--preset", "chirpstack")
	p.says("", "type", "create", "pressure", "--from", "lora", "--where", `model = "PP"`)
	p.says("Adopts: +tags.site", "type", "set", "lora", "--adopt", "tags.site")
	for _, site := range []string{"graz", "linz"} {
		p.says("Group: ", "group", "create", site, "--where", fmt.Sprintf(`metadata.site exists and metadata.site = %q`, site))
	}
	operator, ofGraz, narrow := p.user(p.t, "chirpstack"), p.user(p.t, "plc-graz"), p.user(p.t, "narrow")
	p.says(`Metadata: +\{"floor":2,"site":"graz"\}`, "user", "set", "plc-graz", "--set", "site=graz", "--set", "floor=2")
	p.says(`Metadata: +\{"site":"graz"\}`, "user", "set", "plc-graz", "--unset", "floor")
	p.says(`Metadata: +\{"site":"wien"\}`, "user", "create", "plc-wien", "--set", "site=wien")
	p.says("", "user", "set", "narrow", "--rule", "allow write application/a1/#")

	const linz = `"site": "linz", "owner": "x"`
	c := p.publishes(operator)
	p.uplinks(c, "tagged", "PP", linz, pressure2500)
	p.uplinks(c, "untagged", "Other", "", pressure2500)
	p.uplinks(c, "untagged", "Other", linz, `"object": {"later": 1}`)
	p.uplinks(c, "tagged", "PP", `"site": "graz"`, `"object": {"later": 1}`)
	p.uplinks(p.publishes(ofGraz), "ofgraz", "PP", linz, pressure2500)
	p.uplinks(p.publishes(narrow), "claimed", "PP", linz, pressure2500)
	p.hasChannels(p.owner, "lora:untagged/later", "lora:untagged/pressure",
		"pressure:claimed/pressure", "pressure:ofgraz/pressure", "pressure:tagged/later", "pressure:tagged/pressure")
	p.hasChannels(p.key(keepmq.NewApp{Role: "viewer", Limited: true, Groups: []string{"linz"}}), "pressure:tagged/later", "pressure:tagged/pressure")
	p.hasChannels(p.key(keepmq.NewApp{Role: "viewer", Limited: true, Groups: []string{"graz"}}), "pressure:ofgraz/pressure")
	p.says(`Metadata: +\{"site":"linz"\}`, "device", "show", "pressure:tagged")
	p.alerts("device.unmapped .* registered without its tags")

	p.says("", "role", "create", "users", "org:read", "user:read", "user:write")
	onlyUsers := p.key(keepmq.NewApp{Role: "users"})
	p.saysTo(onlyUsers, "device:write", "user", "set", "narrow", "--set", "site=linz")
	p.saysTo(onlyUsers, "device:write", "user", "create", "other", "--set", "site=linz")
	p.says("not found", "user", "set", "nobody", "--set", "site=linz")
	p.says("8192 bytes", "user", "set", "narrow", "--set", "site="+strings.Repeat("x", 9000))
	if log := p.run(p.owner, "audit", "list", "--action", "user.", "--json"); !strings.Contains(log, "user.metadata") || strings.Contains(log, `site`) {
		p.t.Errorf("the audit log has %s", log)
	}
}

func sharedCommands(p *plant) {
	p.says("", "type", "create", "plug", "--preset", "tasmota", "--replies", "reply/{device}/{command}")
	p.says("", "type", "create", "bulb", "--from", "plug", "--where", `id like "b*"`)
	c := p.publishes(p.user(p.t, "b1"), "tele/b1/STATE", `{"Dimmer": 40}`)
	c.sub("cmnd/b1/#", 1)
	p.awaitChannels(p.t, "bulb:b1", "Dimmer=40%")
	p.says("", "command", "send", "bulb:b1", "Dimmer", "50")
	same(p.t, "the topic", c.next().Topic, "cmnd/b1/Dimmer")
	c.send("reply/b1/Dimmer", 1, `{"status": "ok"}`)
	p.says("succeeded", "command", "list")
}

func sharedState(p *plant) {
	p.says("", "type", "create", "plug", "--preset", "tasmota")
	p.says("", "type", "create", "meter", "--from", "plug", "--where", `id like "m*"`)
	p.firstMessageGivesState("tele/m1/data", `{"kwh":21}`)
}

// A bridge describes the devices of all types in one message.
func sharedBridge(p *plant) {
	p.says("", "type", "create", "zigbee", "--preset", "zigbee2mqtt")
	p.says("", "type", "create", "climate", "--from", "zigbee", "--where", `model = "TH01"`)
	p.says("", "type", "channel", "climate", "level", "--scale", "2")
	const devices = `[{"friendly_name": "hall/air", "type": "EndDevice", "definition": {"model": "TH01", "vendor": "A"}},
		{"friendly_name": "lamp", "type": "Router", "definition": {"model": "L1", "vendor": "A"}}]`
	p.publishes(p.user(p.t, "bridge"), "zigbee2mqtt/bridge/devices", devices, "zigbee2mqtt/hall/air", `{"level": 4}`, "zigbee2mqtt/lamp", `{"level": 4}`)
	p.awaitChannels(p.t, "climate:hall.air", "level=8")
	p.awaitChannels(p.t, "zigbee:lamp", "level=4")
}

// An edge node numbers the messages of all its devices in one sequence.
func sharedEdgeNode(p *plant) {
	p.says("", "type", "create", "node", "--preset", "sparkplug")
	p.says("", "type", "create", "oven", "--from", "node", "--where", `id like "*.oven"`)
	p.says("", "type", "channel", "oven", "heat", "--scale", "2", "--unit", "°C")
	user := p.user(p.t, "edge")
	user.Client = "line"
	node(p.t, p.site, map[string]any{"account": user, "phase": "birth"}, "sparkplug.mjs").next("sent")
	p.awaitChannels(p.t, "oven:plant.line.oven", "heat=40°C")
	p.awaitPresence(p.t, "node:plant.line", true)
}

func sharedConfiguration(p *plant) {
	file := filepath.Join(p.t.TempDir(), "org.yaml")
	for _, prefix := range []string{"one", "two"} {
		text := fmt.Sprintf(`types:
  - {id: gauge, mapping: {preset: chirpstack, prefix: %s, where: 'model = "PP"'}}
  - {id: lora, mapping: {preset: chirpstack, prefix: %[1]s, adopt: [tags.site]}}
`, prefix)
		require.OK(p.t, os.WriteFile(file, []byte(text), 0o600))
		p.says("", "apply", "-f", file, "--yes")
		p.says("(?s)"+prefix+"/application.*Where: ", "type", "show", "gauge")
		p.says("(?s)"+prefix+"/application.*Adopts: ", "type", "show", "lora")
	}
	p.says(`(?s)where: .*model.*tags.site`, "org", "dump")
}

// A route names the device's own type.
func sharedRoutes(p *plant) {
	p.says("", "type", "create", "lora", "--preset", "chirpstack")
	p.says("", "type", "create", "pressure", "--from", "lora", "--where", `model = "PP"`)
	c := p.publishes(p.user(p.t, "chirpstack"), loraUplink("p1", "PP", "", pressure2500)...)
	p.awaitChannels(p.t, "pressure:p1", "pressure=2500")
	p.says("Created route", "route", "create", "copy", "--from", "application/#", "--to", "topic:copy/{type}/{device}")
	c.sub("copy/#", 1)
	p.uplinks(c, "p1", "PP", "", pressure2500)
	same(p.t, "the topic", c.next().Topic, "copy/pressure/p1")
}
