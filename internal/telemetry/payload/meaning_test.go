package payload

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

var homieSteps = []step{
	{"homie/h/$state", "init", "h online $state=init"},
	{"homie/h/$homie", "4.0.0", ""},
	{"homie/h/$name", "Hall", "h (Hall|||)"},
	{"homie/h/$fw/version", "1.10", "h (|||1.10)"},
	{"homie/h/air/$name", "Air", ""},
	{"homie/h/air/heat/$unit", "°C", "h map[air.heat:°C]"},
	{"homie/h/air/heat/$format", "0:50", ""},
	{"homie/h/air/heat", "21.5", "h online air.heat=21.5"},
	{"homie/h/lock/code/$datatype", "string", "h"},
	{"homie/h/lock/code", "0042", "h online lock.code=0042"},
	{"homie/h/lock/code", "", "h lock.code=(empty)"},
	{"homie/h/lock/shut", "true", "h online lock.shut=1"},
	{"homie/h/lock/shut/set", "false", ""},
	{"homie/h/$stats/signal", "80", "h $stats.signal=80%"},
	{"homie/homie/h/h", "1", "homie online h.h=1"},
	{"homie/$broadcast/alert", "fire", ""},
	{"homie/5/new/$state", "ready", "!version:1"},
	// homieiot/convention #24
	{"homie/h/$state", "alert", "h online $state=alert"},
	{"homie/h/$state", "sleeping", "h offline $state=sleeping"},
	{"homie/h/$state", "lost", "h offline $state=lost"},
	{"homie/h/$state", "", "h offline"},
}

func TestHomie(t *testing.T) {
	b := newBench(t)
	b.run(homieSteps...)
	b.like.Replayed = true
	b.run(step{"homie/h/air/heat", "21.5", "h air.heat=21.5"})
	newBench(t, mapping.Mapping{Preset: "homie", OfflineAfter: time.Hour}).run(step{"homie/h/$state", "sleeping", "h $state=sleeping"})
}

func TestPresetsFollowMeanings(t *testing.T) {
	b := newBench(t)
	b.like.Meanings = reading.Meanings{
		"version": {Kind: reading.KindText}, "POWER": {Kind: reading.KindText}, "log": {List: reading.List{Time: reading.ListKey}},
	}
	b.run(
		step{"e/sensor/version/state", "2024.10", "e online version=2024.10"},
		step{"stat/p/POWER", "ON", "p online POWER=ON"},
		step{"application/a/device/01/event/up", `{"object":{"log":{"1780315140":3}}}`, "01 online log=3@-60"},
	)
}

func TestDecodedTimeOfAnUplink(t *testing.T) {
	const topic = "application/a/device/01/event/up"
	b := newBench(t)
	b.run(
		step{topic, `{"object":{"celsius":6,"ts":1780315140}}`, "01 online celsius=6@-60"},
		step{topic, `{"object":{"time":35}}`, "01 online time=35"},
	)
	b.like.TimeField = "object.log.at"
	b.run(step{topic, `{"object":{"celsius":6,"log":{"at":1780315140}}}`, "01 online celsius=6@-60"})
}

func TestBadValuesAreGaps(t *testing.T) {
	level := func(quality string) string { return wire(1, "level", 4, 3, 10, 7, 9, wire(1, "Quality", 2, quality)) }
	const birth = "spBv1.0/g/NBIRTH/n"
	newBench(t).run(
		step{birth, wire(2, level(wire(3, 192))), "g/n online level=7"},
		step{birth, wire(2, level(wire(8, "GOOD"))), "g/n online level=7"},
		step{birth, wire(2, level(wire(3, 0))), "g/n online !quality:1"},
		step{birth, wire(2, level(wire(3, 500))), "g/n online !quality:1"},
		step{birth, wire(2, wire(1, "tank", 9, wire(1, "Quality", 2, wire(3, 0)), 18, wire(2, level("")))), "g/n online !quality:1"},
		// home-assistant #49415
		step{"shellies/g/ext_temperature/0", "999", "g online !probe:1"},
		step{"shellies/g/relay/0/power", "999", "g online relay.0.power=999W"},
	)
}

// home-assistant #74273
func TestESPHomeComponentsOfOneName(t *testing.T) {
	b := newBench(t)
	b.run(
		step{"e/switch/power/state", "ON", "e online power=1"},
		step{"e/sensor/power/state", "412.5", "e online sensor.power=412.5 !components named power:0"},
	)
	b.restart()
	b.like.Replayed = true
	for _, name := range []string{"e/sensor", "old/switch", "old/sensor"} {
		b.decode(name+"/power/state", "1")
	}
	b.like.Replayed = false
	b.run(
		step{"e/sensor/power/state", "5", "e online sensor.power=5"},
		step{"e/switch/power/state", "OFF", "e online power=0"},
		step{"old/sensor/power/state", "5", "old online power=5"},
	)
}

func TestESPHomeWithAPrefix(t *testing.T) {
	newBench(t, mapping.Mapping{Preset: "esphome", Prefix: "house"}).run(
		step{"esphome/discover/e", `{"version":"1"}`, ""},
		step{"house/e/sensor/t/state", "21", "e online t=21 (|||1)"},
		step{"esphome/discover/e", `{"version":"2"}`, "e (|||2)"},
		step{"eve: esphome/discover/e", `{"version":"3"}`, ""},
		step{"house/e/sensor/t/state", "21", "e online t=21"},
	)
}

// OpenMQTTGateway #2365
func TestDiscoveryWithWildcards(t *testing.T) {
	const config = "homeassistant/sensor/heat/config"
	newBench(t).run(
		step{config, `{"stat_t":"+/+/BT/A4","avty_t":"home/+/LWT","dev":{"ids":"A4"}}`, "A4"},
		step{"home/one/BT/A4", "21", "A4 online heat=21"},
		step{"home/one/BT/A5", "22", ""},
		step{"eve: home/one/BT/A4", "23", "?other publisher"},
		step{"home/one/LWT", "offline", "A4 offline"},
		step{config, `{"stat_t":"home/#/A4","dev":{"ids":"A4"}}`, "A4; !wildcard:0"},
		step{"home/one/BT/A4", "24", ""},
	)
}

func TestZigbeeDeviceLeaves(t *testing.T) {
	b := newBench(t)
	joined := step{"zigbee2mqtt/leak", `{"wet":false}`, "leak online wet=0"}
	b.run(
		joined, step{"zigbee2mqtt/bridge/event", `{"type":"device_leave","data":{"friendly_name":"leak"}}`, "leak offline"},
		joined, step{"zigbee2mqtt/leak/availability", "", "leak offline"},
		joined, step{"zigbee2mqtt/bridge/devices", `[{"friendly_name":"le`, ""},
		step{"zigbee2mqtt/bridge/devices", `[{"friendly_name":"leak"}]`, ""},
		step{"zigbee2mqtt/bridge/devices", `[]`, "leak offline"},
	)
	b.like.Replayed = true
	b.run(step{"zigbee2mqtt/leak/availability", "online", "leak offline"})
}

func TestWrongClocks(t *testing.T) {
	const late = `{"Time":"2026-06-01T11:00:00Z","A":1}`
	b := newBench(t)
	b.run(
		step{"tele/p/STATE", `{"Time":"2026-06-01T12:00:03Z","POWER":"ON"}`, "p online POWER=1"},
		step{"tele/p/STATE", `{"Time":"2026-06-01T11:59:00Z","POWER":"ON"}`, "p online POWER=1"},
		step{"tele/p/SENSOR", `{"Time":"2026-06-01T12:05:00Z","A":1}`, "p online A=1"},
		step{"tele/p/SENSOR", late, "p online A=1@-3600 !late clock:0"},
		step{"s/status/switch:0", `{"output":false}`, "s online switch:0.output=0"},
		step{"s/events/rpc", `{"method":"NotifyStatus","params":{"ts":1780315190,"switch:0":{"output":true}}}`, "s online switch:0.output=1 (|Shelly||)"},
		step{"zigbee2mqtt/z", `{"a":1,"last_seen":1780315100}`, "z online a=1@-100"},
		step{"zigbee2mqtt/z", `{"a":2,"last_seen":1780315100}`, "z online a=2"},
		step{"zigbee2mqtt/z", `{"a":3,"last_seen":1780315101}`, "z online a=3"},
	)
	b.like.WrongClock = true
	b.run(step{"tele/p/SENSOR", late, "p online A=1"})
}
