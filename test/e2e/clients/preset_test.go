package clients

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/keepmq/keepmq/client"
)

// A presetCase is a device, what it sends, and what that is to become.
type presetCase struct {
	device   string
	messages []string // pairs of topics and payloads
	channels []string
	about    string
	leaving  []string
}

var presetCases = []presetCase{
	{
		device: "tasmota:plug",
		messages: []string{
			"tele/plug/LWT", "Online", "tele/plug/INFO1", `{"Info1":{"Module":"SP1","Version":"14.1.0(tasmota)"}}`,
			"tele/plug/STATE", `{"Time":"1970-01-01T00:00:09","POWER":"ON","Wifi":{"SSId":"home","Signal":-60}}`,
			"tele/plug/SENSOR", `{"Time":"2026-06-01T14:00:00","ENERGY":{"Power":7}}`,
		},
		channels: []string{"POWER=1", "Wifi.Signal=-60dBm", "ENERGY.Power=7W"}, about: "||SP1|14.1.0",
		leaving: []string{"tele/plug/LWT", "Offline"},
	},
	{
		device: "zigbee2mqtt:hall.lamp",
		messages: []string{
			"zigbee2mqtt/bridge/devices", `[{"friendly_name":"hall/lamp","definition":{"vendor":"IKEA","model":"L1","exposes":[{"property":"linkquality","unit":"lqi"}]}}]`,
			"zigbee2mqtt/hall/lamp/set", `{"effect":"blink"}`, "zigbee2mqtt/hall/lamp", `{"state":"OFF","linkquality":90,"update":{"state":"idle"}}`,
		},
		channels: []string{"state=0", "linkquality=90lqi"}, about: "hall/lamp|IKEA|L1|",
		leaving: []string{"zigbee2mqtt/bridge/state", `{"state":"offline"}`},
	},
	{
		device:   "shelly:pump",
		messages: []string{"pump/online", "true", "pump/events/rpc", `{"src":"shellyplus1pm-a1","method":"NotifyStatus","params":{"switch:0":{"id":0,"apower":12.5}}}`},
		channels: []string{"switch:0.apower=12.5W"}, about: "|Shelly|shellyplus1pm|",
		leaving: []string{"pump/online", "false"},
	},
	{
		device:   "shelly-gen1:fan",
		messages: []string{"shellies/fan/announce", `{"id":"fan","model":"SHSW-1","fw_ver":"v1.14"}`, "shellies/fan/relay/0", "on"},
		channels: []string{"relay.0=1"}, about: "|Shelly|SHSW-1|v1.14",
		leaving: []string{"shellies/fan/online", "false"},
	},
	{
		device: "esphome:porch",
		messages: []string{
			"porch/status", "online", "porch/debug", "[D] hello",
			"homeassistant/sensor/porch/heat/config", `{"stat_t":"porch/sensor/heat/state","unit_of_meas":"°C","dev":{"ids":"a1","name":"Porch"}}`,
			"porch/sensor/heat/state", "21.5",
		},
		channels: []string{"heat=21.5°C"}, about: "Porch|||",
		leaving: []string{"porch/status", "offline"},
	},
	{
		device: "homeassistant:box",
		messages: []string{
			"homeassistant/sensor/box/level/config", `{"~":"b/1","stat_t":"~/data","avty_t":"~/lwt","val_tpl":"{{ value_json.l }}","unit_of_meas":"cm","dev":{"ids":["box"],"name":"Tank"}}`,
			"b/1/data", `{"l":33,"other":1}`,
		},
		channels: []string{"level=33cm"}, about: "Tank|||",
		leaving: []string{"b/1/lwt", "offline"},
	},
	{
		device:   "chirpstack:0102",
		messages: []string{"application/a/device/0102/event/up", `{"deviceInfo":{"deviceName":"Well"},"fCnt":3,"object":{"level":2},"rxInfo":[{"gatewayId":"g","rssi":-99,"snr":3}]}`},
		channels: []string{"level=2", "lora.rssi=-99dBm", "lora.snr=3dB"}, about: "Well|||",
	},
	{
		device:   "things-stack:soil",
		messages: []string{"v3/a@ttn/devices/soil/up", `{"correlation_ids":["x"],"uplink_message":{"decoded_payload":{"wet":4},"version_ids":{"brand_id":"acme"}}}`},
		channels: []string{"wet=4"}, about: "|acme||",
	},
}

func TestPresets(t *testing.T) {
	t.Parallel()
	s := start(t)
	t.Run("together", func(t *testing.T) {
		t.Parallel()
		presetsTogether(t, s)
	})
	t.Run("confined", func(t *testing.T) {
		t.Parallel()
		presetsConfined(t, s)
	})
	for _, prefixed := range []bool{false, true} {
		t.Run(fmt.Sprint("home with prefix ", prefixed), func(t *testing.T) {
			t.Parallel()
			presetOfHome(t, s, prefixed)
		})
	}
	t.Run("home of version 0", func(t *testing.T) {
		t.Parallel()
		presetOfVersion0(t, s)
	})
}

func presetsTogether(t *testing.T, s *site) {
	o := s.org(t, "plain")
	for _, name := range []string{"tasmota", "zigbee2mqtt", "shelly", "shelly-gen1", "esphome", "homeassistant", "chirpstack", "things-stack", "sparkplug"} {
		o.addPreset(t, client.Mapping{Preset: name})
	}
	p := o.publisher(t, o.user(t, "all"))
	for _, c := range presetCases {
		p.send(false, c.messages...)
	}
	for _, c := range presetCases {
		o.awaitChannels(t, c.device, c.channels...)
		o.awaitPresence(t, c.device, true)
		same(t, c.device, o.about(t, c.device), c.about)
		p.send(false, c.leaving...)
	}
	for _, c := range presetCases {
		o.awaitPresence(t, c.device, c.leaving == nil)
	}
	var devices struct{ Items []client.Device }
	o.call(t, http.MethodGet, o.path("/devices"), nil, &devices)
	same(t, "devices", len(devices.Items), len(presetCases))
}

// Each device's user is confined once the device exists, and can still send all that it usually does.
func presetsConfined(t *testing.T, s *site) {
	o := s.org(t, "plain")
	o.addPreset(t, client.Mapping{Preset: "tasmota", Confine: true,
		Events: []string{"house/{device}/tele/{event}"}, Presence: []string{"house/{device}/tele/LWT"}})
	o.addPreset(t, client.Mapping{Preset: "shelly-gen1", Confine: true})
	o.addPreset(t, client.Mapping{Preset: "esphome", Confine: true, Prefix: "esp"})
	for _, c := range []struct {
		typ, id, channel string
		messages         []string
	}{
		{"tasmota", "plug", "POWER=1", []string{"tasmota/discovery/AB/config", "", "house/plug/tele/STATE", `{"POWER":"ON"}`}},
		{"shelly-gen1", "fan", "relay.0=1", []string{"shellies/announce", `{"id":"fan"}`, "shellies/fan/relay/0", "on"}},
		{"esphome", "porch", "door=1", []string{"esp/porch/debug", "hello", "esp/porch/binary_sensor/door/state", "ON"}},
	} {
		o.device(t, c.typ, c.id, "")
		user := o.user(t, c.id)
		o.publisher(t, user).send(false, c.messages...)
		o.awaitChannels(t, c.typ+":"+c.id, c.channel)
		user.Client = "other"
		code, out := o.pub(t, user, "-V", "mqttv311", "-q", "1", "-t", "shellies/other/relay/0", "-m", "on")
		if code == 0 {
			t.Errorf("%s may publish for another device: %s", c.id, out)
		}
	}
}

func presetOfHome(t *testing.T, s *site, prefixed bool) {
	h := s.household(t, map[string]any{"prefix": prefixed})
	at := ""
	if prefixed {
		at = h.id + "/"
	}
	p := h.publisher(t, h.member(t, "hue", "bridge"))
	p.send(true, at+"provider/b1", "{}", at+"device/d1", about("hue/1", "b1"), at+"current/hue/1/reachable", "1", at+"current/hue/1/on", "0")
	h.awaitPresence(t, "hemtjanst:d1", true)
	same(t, "described", h.about(t, "hemtjanst:d1"), "n|||")
	var recording struct{ Enabled bool }
	h.call(t, http.MethodGet, h.path("/recording"), nil, &recording)
	same(t, "history is on", recording.Enabled, true)

	h.call(t, http.MethodPatch, h.path("/recording"), map[string]any{"topics": []string{at + "current/#"}}, nil)
	p.send(true, at+"current/hue/1/on", "1")
	h.awaitChannels(t, "hemtjanst:d1", "on=1")
	h.awaitChannels(t, at+"current/hue/1/on", "value=1")

	p.send(true, at+"provider/b1", "") // the connection stays open, so only the janitor says it
	h.awaitPresence(t, "hemtjanst:d1", false)
}

func presetOfVersion0(t *testing.T, s *site) {
	h := s.household(t, map[string]any{"v0": true})
	h.call(t, http.MethodPatch, h.path("/recording"), map[string]bool{"enabled": true}, nil)
	hue := h.member(t, "hue", "provider")
	h.call(t, http.MethodPatch, h.path("/users/hue"), map[string]any{"rules": []map[string]string{
		{"action": "publish", "filter": "light/#"}, {"action": "publish", "filter": "outlet/#"},
	}}, nil)
	params := map[string]any{"version": 4, "bridge": hue, "phone": h.member(t, "phone", "actor"), "eve": h.member(t, "eve", "bridge")}
	if code, out := node(t, s, params, "hemtjanst.mjs").exit(); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	h.awaitChannels(t, "hemtjanst:light.hall", "on=1")
	h.awaitChannels(t, "hemtjanst:outlet.1", "on=1")
	h.awaitPresence(t, "hemtjanst:light.hall", false)
}
