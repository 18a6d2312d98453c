package quota

import (
	"maps"
	"slices"
)

// The presets.
const (
	// WatsonStandard is what an organisation had in the Standard plan of the Watson IoT
	// Platform. What it said of the queue of
	// a device, 50 messages, is left out: under Refuse it would end the connection of an
	// application before MQTT 5 whenever that sends a command to a device that has been away.
	WatsonStandard = "watson-standard"
	// Installation is what holds in the installation where nothing is set.
	Installation = "installation"
)

// presets are limits by a name: of an organisation ("") and of the kinds of its
// clients.
var presets = map[string]map[string]map[string]any{
	WatsonStandard: {
		"":             {"org.message_rate": 6000, "client.payload": 128 * kib, "client.inflight": 2000},
		"devices":      {"client.message_rate": 10, "client.byte_rate": 40 * kib, "client.inflight": 10, "client.subscriptions": 50},
		"gateways":     {"client.message_rate": 100, "client.byte_rate": 400 * kib, "client.inflight": 1000},
		"applications": {"client.message_rate": 20, "client.byte_rate": 80 * kib, "client.subscriptions": 500, "client.queue": 50_000},
	},
	Installation: {"": nothing(false), "devices": nothing(true), "gateways": nothing(true), "applications": nothing(true)},
}

// nothing unsets every limit, or every one that a kind of clients can have.
func nothing(ofKind bool) map[string]any {
	m := map[string]any{}
	for _, l := range All() {
		if !ofKind || !l.OfOrg() {
			m[l.String()] = nil
		}
	}
	return m
}

// Presets returns the names of all presets.
func Presets() []string { return slices.Sorted(maps.Keys(presets)) }

// Preset returns a preset, as changes of limits by kind of clients; "" is the
// organisation's.
func Preset(name string) (map[string]map[string]any, bool) {
	p, ok := presets[name]
	return p, ok
}
