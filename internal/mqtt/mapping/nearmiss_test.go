package mapping

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func TestNearMisses(t *testing.T) {
	for _, c := range []struct{ preset, topic, want string }{
		{"tasmota", "tele/street/esp01/SENSOR", "--events 'tele/{device}/{device}/{event}'"},
		{"tasmota", "plug/tele/SENSOR", "--presence '{device}/tele/LWT'"},
		{"tasmota", "house/tele/plug/SENSOR", "create tasmota-2 --preset tasmota --prefix house"},
		{"shelly", "my house/hall/pump/events/rpc", "--prefix 'my house/hall'"},
		{"chirpstack", "application/1/device/01/rx", "--events 'application/+/device/{device}/rx'"},
		{"chirpstack", "eu/application/1/device/01/event/up", "--prefix eu"},
		{"esphome", "e/date/due/state", "--events '{device}/date/{channel}/state'"},
		{"zigbee2mqtt", "z2m/bridge/devices", "--prefix z2m"},
		{"homie", "devices/h/$state", "--prefix devices"},
		{"tasmota", "site/meter/data", ""},
	} {
		m, err := Mapping{Preset: c.preset}.WithPreset()
		require.OK(t, err)
		table, err := NewTable(map[string]*Mapping{"t": &m})
		require.OK(t, err)
		name, err := topic.ParseName(c.topic)
		require.OK(t, err)
		advice := ""
		if miss, ok := table.NearMiss(name); ok {
			advice = table.Advice(miss, name)
		}
		if !strings.Contains(advice, c.want) || c.want == "" && advice != "" {
			t.Errorf("%s: %q lacks %q", c.topic, advice, c.want)
		}
	}
}
