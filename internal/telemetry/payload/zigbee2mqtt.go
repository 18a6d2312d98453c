package payload

import (
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// zigbee2MQTT reads the messages of one Zigbee2MQTT bridge.
type zigbee2MQTT struct {
	room       *Room
	words      generic
	devices    map[string]*zigbeeDevice // by friendly name
	groups     map[string]bool
	listed     map[string]bool // the names in the last list of devices; nil before the first
	bridgeDown bool
}

type zigbeeDevice struct {
	unavailable bool
	sendsJSON   bool      // so that its attributes' topics only repeat its state
	lastSeen    int64     // of its last state, in Unix milliseconds
	checksum    uint32    // of that state
	untimedAt   time.Time // the last arrival of a state that was recorded without a time
}

func newZigbee2MQTT(c Config) Decoder {
	return &zigbee2MQTT{room: c.Room, words: generic{mapping: c.Mapping}, devices: map[string]*zigbeeDevice{}}
}

// zigbeeMetadata are the fields of a state that are not readings.
var zigbeeMetadata = []string{"last_seen", "elapsed", "device", "update", "update_available"}

// Decode implements Decoder.
func (d *zigbee2MQTT) Decode(m *Message, out *Result) {
	name := m.Match.Device
	switch {
	case len(m.Payload) == 0:
		if lastLevel(m.Topic.String()) == "availability" { // the bridge clears it when it removes or renames a device
			d.leave(strings.TrimSuffix(name, "/availability"), out)
		}
	case m.Match.Role == mapping.Metadata:
		d.bridge(m, out)
	case m.Match.Role == mapping.Presence:
		d.availability(m, name, out)
	case d.devices[name] == nil && isZigbeeCommand(name):
	case strings.HasSuffix(name, "/availability"):
		d.availability(m, strings.TrimSuffix(name, "/availability"), out)
	default:
		d.state(m, name, out)
	}
}

// isZigbeeCommand finds NAME/set and NAME/set/ATTRIBUTE, and the same with get, in names with slashes.
func isZigbeeCommand(name string) bool {
	levels := strings.Split(name, "/")
	last := levels[max(1, len(levels)-2):]
	return slices.Contains(last, "set") || slices.Contains(last, "get")
}

// device returns what is known of a device. It returns nil for a group, and if there is no room.
func (d *zigbee2MQTT) device(name string, out *Result) *zigbeeDevice {
	if d.groups[name] {
		return nil
	}
	if d.devices[name] == nil {
		if len(d.devices) >= d.room.Devices() || len(name) > maxNameSize {
			out.tooMany("device names")
			return nil
		}
		d.devices[strings.Clone(name)] = &zigbeeDevice{}
	}
	return d.devices[name]
}

func (d *zigbee2MQTT) availability(m *Message, name string, out *Result) {
	device := d.device(name, out)
	if device == nil {
		return
	}
	presence := d.words.presence(m.Payload)
	if presence == Unchanged {
		out.Problem("presence", 1, "An availability message says neither online nor offline. Check what else publishes below the prefix.")
		return
	}
	device.unavailable = presence == Offline
	left := d.listed != nil && !d.listed[name]
	if (d.bridgeDown || left) && m.Replayed {
		presence = Offline
	}
	out.add(Update{Device: name, Presence: presence})
}

func (d *zigbee2MQTT) state(m *Message, name string, out *Result) {
	fields := parseObject(m.Payload)
	attribute := ""
	if i := strings.LastIndexByte(name, '/'); fields == nil && i > 0 {
		name, attribute = name[:i], name[i+1:]
	}
	device := d.device(name, out)
	if device == nil {
		return
	}
	b := newBuilder(m)
	switch {
	case attribute == "":
		device.addState(b, m.Payload, fields)
	case device.sendsJSON:
		return
	default:
		channel := strings.ReplaceAll(attribute, "-", ".") // color-x is color.x in JSON
		first, _, _ := strings.Cut(channel, ".")
		if !slices.Contains(zigbeeMetadata, first) {
			b.add(channel, switchState(bareValue(m.Payload)), "")
		}
	}
	u := Update{Device: name, Event: b.event()}
	if !device.unavailable && !m.Replayed { // the bridge repeats the states of devices that it cannot reach
		u.Presence = Online
	}
	out.add(u)
}

// addState adds a state at its last_seen, so that a state from the bridge's cache is not a new reading.
// A different state with the same last_seen is the result of a command, and gets the current time.
func (z *zigbeeDevice) addState(b *builder, payload []byte, fields object) {
	if fields == nil {
		b.object(payload) // reports it
		return
	}
	z.sendsJSON = true
	seen, timed := reading.ParseTime(fields["last_seen"])
	checksum := crc32.ChecksumIEEE(payload)
	if !timed || seen.UnixMilli() != z.lastSeen || checksum == z.checksum {
		b.setTime("last_seen", fields["last_seen"])
	}
	if timed && seen.UnixMilli() != z.lastSeen {
		z.lastSeen, z.checksum = seen.UnixMilli(), checksum
		if b.at.Before(z.untimedAt) { // the bridge's clock is behind, and a new state would not be the latest
			b.at = time.Time{}
		}
	}
	if b.at.IsZero() && !b.message.Replayed {
		z.untimedAt = b.message.Arrived
	}
	b.addFields("", fields, func(channel, _ string) (string, bool) { return "", !slices.Contains(zigbeeMetadata, channel) })
}

func (d *zigbee2MQTT) bridge(m *Message, out *Result) {
	_, name, _ := strings.Cut(strings.TrimPrefix(m.Topic.String(), d.words.mapping.Prefix), "bridge/")
	switch name {
	case "state":
		d.bridgeDown = d.words.presence(m.Payload) == Offline
		if d.bridgeDown {
			for name := range d.devices {
				out.add(Update{Device: name, Presence: Offline})
			}
		}
	case "devices":
		items := parseList(m.Payload)
		d.listDevices(items, out)
		d.leaveUnlisted(items, out)
	case "event":
		if event := parseObject(m.Payload); event.text("type") == "device_leave" && !m.Replayed {
			d.leave(event.object("data").text("friendly_name"), out)
		}
	case "groups":
		d.groups = map[string]bool{}
		for _, group := range parseList(m.Payload) {
			d.groups[asObject(group).text("friendly_name")] = true
		}
	}
}

// leave marks a device as offline when it is no longer in the network under a name.
func (d *zigbee2MQTT) leave(name string, out *Result) {
	if d.devices[name] != nil {
		*d.devices[name] = zigbeeDevice{} // if it joins again, it starts afresh
		out.add(Update{Device: name, Presence: Offline})
	}
}

// leaveUnlisted marks the devices that are missing from the bridge's list as offline.
func (d *zigbee2MQTT) leaveUnlisted(items []any, out *Result) {
	if items == nil {
		return // it is no list
	}
	d.listed = map[string]bool{}
	for _, item := range items {
		d.listed[asObject(item).text("friendly_name")] = true
	}
	for name := range d.devices {
		if !d.listed[name] {
			d.leave(name, out)
		}
	}
}

func parseList(payload []byte) []any {
	v, _ := reading.DecodeJSON(payload)
	items, _ := v.([]any)
	return items
}

func (d *zigbee2MQTT) listDevices(items []any, out *Result) {
	for _, item := range items {
		fields := asObject(item)
		name, definition := fields.text("friendly_name"), fields.object("definition")
		// A device that is still being paired is named after its address, and is about to be renamed.
		if name == "" || fields.text("type") == "Coordinator" || definition == nil || d.device(name, out) == nil {
			continue
		}
		units := map[string]string{}
		collectZigbeeUnits(units, "", definition.list("exposes"))
		u := Update{Device: name, Units: units, Info: records.DeviceInfo{
			Description: fields.text("description"), SerialNumber: fields.text("ieee_address"),
			Manufacturer: definition.text("vendor"), Model: definition.text("model"), FirmwareVersion: fields.text("software_build_id"),
		}}
		out.add(u)
	}
}

// collectZigbeeUnits adds the units of a device's exposes. Only a composite has a property of its own.
func collectZigbeeUnits(units map[string]string, prefix string, exposes []any) {
	for _, item := range exposes {
		fields, channel := asObject(item), prefix
		if property := fields.text("property"); property != "" {
			channel = joinChannel(prefix, property)
		}
		if len(channel) > reading.MaxName {
			continue
		}
		if unit := fields.text("unit"); unit != "" {
			units[channel] = unit
		}
		collectZigbeeUnits(units, channel, fields.list("features"))
	}
}
