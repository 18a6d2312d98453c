package payload

import (
	"fmt"
	"testing"
)

const heatConfig = `{"~":"box/1","stat_t":"~/data","val_tpl":"{{ value_json.a.t | float | round(1) }}","unit_of_meas":"°C","avty_t":"~/lwt","dev":{"ids":["box1"],"name":"Box","mf":"Acme"}}`

var discoverySteps = []step{
	{"homeassistant/sensor/box1/heat/config", heatConfig, "box1 (Box|Acme||)"},
	{"box/1/data", `{"a":{"t":"21.46"}}`, "box1 online heat=21.5°C"},
	{"eve: box/1/data", `{"a":{"t":99}}`, "?other publisher"},
	{"eve: homeassistant/sensor/spy/config", `{"stat_t":"box/1/data","val_tpl":"{{ value_json.a.t }}"}`, "spy"},
	{"box/1/lwt", "offline", "box1 offline"},
	{"homeassistant/sensor/box1/heat/config", heatConfig, "box1 (Box|Acme||)"},
	{"box/1/data", `{"a":{"t":1}}`, "box1 heat=1°C"},
	{"box/1/lwt", "online", "box1 online"},
	{"homeassistant/sensor/box1/heat/config", "", "box1 offline"},
	{"box/1/data", `{"a":{"t":1}}`, "?other publisher"},
	{"homeassistant/device/m/config", `{"dev":{"cns":[["mac","0a:0b"]]},"state_topic":"m/s","availability":[{"topic":"m/a","value_template":"{{ value_json.state }}"}],"cmps":{
		"door":{"p":"binary_sensor","val_tpl":"{{ value_json.shut }}","pl_on":false,"pl_off":true},"kw":{"p":"sensor","val_tpl":"{{ value_json.w / 1000 }}"},"gone":{"p":"sensor"}}}`, "0a0b"},
	{"m/s", `{"shut":false,"w":5}`, "0a0b online door=1 !template:1"},
	{"m/a", `{"state":"offline"}`, "0a0b offline"},
	{"homeassistant/sensor/n/x/config", `{"stat_t":"n/1"}`, "n"},
	{"homeassistant/switch/n/x/config", `{"stat_t":"n/2"}`, "n"},
	{"n/2", "OFF", "n online switch.n.x=0"},
	{"homeassistant/sensor/z/t/config", `{"stat_t":"zigbee2mqtt/z","val_tpl":"{{ value_json.t }}","unit_of_meas":"K","dev":{"ids":"0x1","name":"Zed","mdl":"long"}}`, ""},
	{"zigbee2mqtt/z", `{"t":3,"u":4}`, "z online t=3K u=4 (Zed|||)"},
	{"homeassistant/sensor/k/config", `{"stat_t":"k/v","avty_t":"k/status"}`, "k"},
	{"k/status", "online", "k online"},
	{"homeassistant/sensor/bad/config", "{", "!discovery:1"},
}

func TestHomeAssistant(t *testing.T) { newBench(t).run(discoverySteps...) }

func TestHomeAssistantBurst(t *testing.T) {
	b := newBench(t)
	for i := range 3000 {
		b.decode(fmt.Sprintf("homeassistant/sensor/n%d/v%d/config", i/30, i), fmt.Sprintf(`{"stat_t":"x/%d"}`, i))
	}
	b.run(step{"x/0", "1", "n0 online v0=1"}, step{"x/2999", "2", "n99 online v2999=2"})
	for i := range 3000 {
		b.decode(fmt.Sprintf("homeassistant/sensor/n%d/v%d/config", i/30, i), "")
	}
	d := b.decoders["homeassistant"].(*homeAssistant)
	if left := d.bytes + len(d.configs) + len(d.states) + len(d.devices); left != 0 {
		t.Errorf("%d is left of removed configs", left)
	}
}

func TestValueTemplate(t *testing.T) {
	const payload = `{"a":{"b c":[1,2.5]},"s":" On ","n":-7.9,"x":"abc"}`
	for text, want := range map[string]string{
		`{{value_json['a']["b c"][1]}}`:            "2.5 true",
		`{{ value_json.a['b c'].1 | round }}`:      "2 true",
		`{{ value_json.n | int(0) }}`:              "-7 true",
		`{{ value_json.n|is_defined|abs }}`:        "7.9 true",
		`{{ value_json.s | trim | upper }}`:        "ON true",
		`{{ value_json.gone | float(default=0) }}`: "<nil> true",
		`{{ value_json.x | float(0) }}`:            "<nil> false",
		`{{ value_json.n | float * 2 }}`:           "<nil> false",
		`{{ value_json.x | int(base=16) }}`:        "<nil> false",
		`{{ value_json.n | round(1, 'floor') }}`:   "<nil> false",
		`{{ value_json.n }}0`:                      "<nil> false",
		`{{ value.split(',')[0] }}`:                "<nil> false",
		`{% if value_json.n %}1{% endif %}`:        "<nil> false",
	} {
		v, ok := parseValueTemplate(text).evaluate(&document{payload: []byte(payload)})
		if got := fmt.Sprintf("%v %v", v, ok); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
