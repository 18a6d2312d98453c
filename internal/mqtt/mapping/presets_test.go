package mapping

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// allPresets returns a table with a type for each preset, which is named after it.
func allPresets(t *testing.T, change func(*Mapping)) *Table {
	t.Helper()
	types := map[string]*Mapping{}
	for _, p := range Presets {
		m := Mapping{Preset: p.Name}
		change(&m)
		m, err := m.WithPreset()
		if err == nil {
			err = m.Check()
		}
		if err != nil {
			t.Fatalf("%s: %v", p.Name, err)
		}
		types[p.Name] = &m
	}
	types[Hemtjanst] = OfHome("abc123")
	table, err := NewTable(types)
	require.OK(t, err)
	for typ := range types {
		if err := table.Check(typ); err != nil {
			t.Errorf("%s: %v", typ, err)
		}
	}
	return table
}

func TestPresetsWorkTogether(t *testing.T) {
	usual := allPresets(t, func(*Mapping) {})
	prefixed := allPresets(t, func(m *Mapping) { m.Prefix = "site/" + m.Preset })
	for _, c := range []struct {
		typ, topic string
		role       Role
	}{
		{"tasmota", "tele/status/SENSOR", Events},
		{"zigbee2mqtt", "status", Events},
		{"zigbee2mqtt", "bridge/devices", Metadata},
		{"zigbee2mqtt", "lamp/set/state", Commands},
		{"shelly", "plus1/status/switch:0", Events},
		{"shelly-gen1", "plug/relay/0/command", Commands},
		{"shelly-gen1", "plug/online", Presence},
		{"esphome", "porch/status", Presence},
		{"esphome", "porch/debug", Ignore},
		{"esphome", "porch/cover/gate/position/state", Events},
		{"chirpstack", "application/a/device/0102/event/up", Events},
		{"things-stack", "app@ttn/devices/d/up", Events},
		{"sparkplug", "g/DDATA/n/d", Events},
		{"sparkplug", "g/NCMD/n", Commands},
		{"homeassistant", "sensor/node/x/config", Metadata},
		{"homeassistant", "status", Ignore},
	} {
		for _, table := range []*Table{usual, prefixed} {
			text := table.Of(c.typ).orPrefixed(nil, []string{c.topic})[0]
			name, _ := topic.ParseName(text)
			if m, _ := table.Match(name); m.Type != c.typ || m.Role != c.role {
				t.Errorf("%s is %s of %s, want %s of %s", text, m.Role, m.Type, c.role, c.typ)
			}
		}
	}
}

func TestPresetsConfine(t *testing.T) {
	table := allPresets(t, func(m *Mapping) { m.Confine = !m.Shared() })
	for _, c := range []struct {
		typ, topic string
		want       bool
	}{
		{"tasmota", "tele/a/LWT", true}, {"tasmota", "stat/a/RESULT", true}, {"tasmota", "tele/b/LWT", false},
		{"tasmota", "tasmota/discovery/1/config", true}, {"esphome", "tasmota/discovery/1/config", false},
		{"shelly", "a/events/rpc", true}, {"shelly", "a/online", true}, {"shelly", "b/online", false},
		{"shelly-gen1", "shellies/a/relay/0", true}, {"shelly-gen1", "shellies/announce", true}, {"shelly-gen1", "shellies/command", false},
		{"esphome", "a/debug", true}, {"esphome", "a/sensor/t/state", true}, {"esphome", "esphome/discover/a", true}, {"esphome", "b/status", false},
	} {
		name, _ := topic.ParseName(c.topic)
		got := slices.ContainsFunc(table.OwnTopics(c.typ, "a"), func(r auth.Rule) bool { return r.Action == auth.Publish && r.Filter.Match(name) })
		if got != c.want {
			t.Errorf("%s:a may publish on %s: %v, want %v", c.typ, c.topic, got, c.want)
		}
	}
}
