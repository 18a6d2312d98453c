package payload

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// shelly reads all generations, because later devices are often given the first one's prefix.
type shelly struct {
	room   *Room
	words  generic
	scales map[string]string // C or F, as Gen1 sensors state it
	// untimed has the devices that also publish their status without a time. Two clocks would reorder their readings.
	untimed map[string]bool
}

func newShelly(c Config) Decoder {
	return &shelly{room: c.Room, words: generic{mapping: c.Mapping}, scales: map[string]string{}, untimed: map[string]bool{}}
}

// For Gen2 and later: the components and fields that are not readings, and the units of those that are.
var (
	shellyServices = []string{"ts", "sys", "cloud", "mqtt", "ws", "ble", "eth", "script", "knx", "matter", "modbus", "bthome", "zigbee", "plugs_ui", "ht_ui"}
	shellyMetadata = []string{
		"id", "source", "by_minute", "minute_ts", "tF",
		"timer_started_at", "timer_duration", "move_started_at", "move_timeout", "user_calibrated_phase",
	}
	shellyUnits = map[string]string{
		"apower": "W", "act_power": "W", "aprt_power": "VA", "voltage": "V", "current": "A", "freq": "Hz",
		"act_energy": "Wh", "act_ret_energy": "Wh", "act": "Wh", "act_ret": "Wh",
		"tC": "°C", "rh": "%", "lux": "lx", "V": "V", "percent": "%", "brightness": "%", "current_pos": "%",
	}
)

// shellyGen1Units are by channel, without its numbers.
var shellyGen1Units = map[string]string{
	"relay.power": "W", "relay.energy": "Wmin", "roller.power": "W", "roller.energy": "Wmin", "roller.pos": "%",
	"light.power": "W", "light.energy": "Wmin", "emeter.power": "W", "emeter.reactive_power": "var",
	"emeter.voltage": "V", "emeter.current": "A", "emeter.energy": "Wmin", "emeter.returned_energy": "Wmin",
	"emeter.total": "Wh", "emeter.total_returned": "Wh", "temperature": "°C", "voltage": "V", "adc": "V",
	"ext_temperature": "°C", "ext_humidity": "%", "sensor.humidity": "%", "sensor.battery": "%", "sensor.lux": "lx",
	"sensor.tilt": "°", "sensor.concentration": "ppm",
}

// shellyGen1Repeats are channels that repeat others, or are not readings.
var shellyGen1Repeats = []string{
	"temperature_f", "ext_temperature_f", "ext_temperatures", "ext_temperatures_f", "ext_humidities",
	"settings", "sensor.act_reasons", "debug.log",
}

// Decode implements Decoder.
func (d *shelly) Decode(m *Message, out *Result) {
	if len(m.Payload) == 0 {
		return
	}
	name, b := m.Topic.String(), newBuilder(m)
	last := lastLevel(name)
	u := Update{Device: m.Match.Device, Presence: Online}
	switch {
	case m.Match.Role == mapping.Presence:
		d.words.addPresence(m, out)
		return
	case m.Match.Role == mapping.Metadata:
		u.Presence, u.Info = Unchanged, shellyAnnouncement(parseObject(m.Payload))
	case strings.HasSuffix(name, "/events/rpc"):
		u.Info = addShellyNotification(b, b.object(m.Payload), d.untimed[u.Device])
	case strings.HasSuffix(name, "/status/"+last):
		if !d.untimed[u.Device] && len(d.untimed) < d.room.Devices() && len(u.Device) <= maxNameSize {
			d.untimed[strings.Clone(u.Device)] = true
		}
		addShellyComponent(b, last, b.object(m.Payload))
	case last == "rpc" || strings.HasSuffix(name, "/command/"+last):
		return
	default:
		d.addGen1(b, m)
	}
	u.Event = b.event()
	out.add(u)
}

func shellyAnnouncement(fields object) records.DeviceInfo {
	info := records.DeviceInfo{
		Manufacturer: "Shelly", Description: fields.text("name"), SerialNumber: fields.text("mac"),
		Model: fields.text("model"), FirmwareVersion: fields.text("ver", "fw_ver"),
	}
	if fields["gen"] != nil { // the model is then named as in notifications, which are far more frequent
		info.Model, info.HardwareVersion = shellyModel(fields.text("id")), info.Model
	}
	return info
}

// shellyModel returns the model in an ID such as shellyplus1pm-a8032ab12345.
func shellyModel(id string) string { return id[:max(0, strings.LastIndexByte(id, '-'))] }

func addShellyNotification(b *builder, fields object, untimed bool) records.DeviceInfo {
	params := fields.object("params")
	switch fields.text("method") {
	case "NotifyStatus", "NotifyFullStatus":
		if !untimed {
			b.setTime("ts", params["ts"])
			b.checkDelay(b.at)
		}
		for _, component := range params.names() {
			addShellyComponent(b, component, params.object(component))
		}
	case "NotifyEvent":
		for _, item := range params.list("events") {
			event := asObject(item)
			if strings.HasPrefix(event.text("component"), "input:") && event.text("event") != "config_changed" {
				b.setTime("ts", event["ts"])
				b.add(event.text("component")+".event", event["event"], "")
			}
		}
	}
	return records.DeviceInfo{Manufacturer: "Shelly", Model: shellyModel(fields.text("src"))}
}

func addShellyComponent(b *builder, component string, status object) {
	kind, _, _ := strings.Cut(component, ":")
	switch {
	case kind == "wifi":
		b.add("wifi.rssi", status["rssi"], "dBm")
	case !slices.Contains(shellyServices, kind):
		b.addFields(component, status, shellyField)
	}
}

func shellyField(channel, name string) (unit string, keep bool) {
	if strings.HasSuffix(channel, "aenergy.total") {
		return "Wh", true
	}
	quantity := name
	for _, prefix := range []string{"a_", "b_", "c_", "n_", "total_"} { // the phases of an energy meter
		quantity = strings.TrimPrefix(quantity, prefix)
	}
	return shellyUnits[quantity], !slices.Contains(shellyMetadata, name)
}

func (d *shelly) addGen1(b *builder, m *Message) {
	channel, device := m.Match.Channel, m.Match.Device
	levels := slices.DeleteFunc(strings.Split(channel, "."), func(level string) bool { return withoutNumber(level) == "" })
	kind := strings.Join(levels, ".")
	fields, v := parseObject(m.Payload), bareValue(m.Payload)
	switch {
	case slices.Contains(shellyGen1Repeats, kind):
	case kind == "info" || kind == "status":
		b.add("wifi.rssi", fields.object("wifi_sta", "wifi")["rssi"], "dBm")
		if kind == "status" && fields["wifi"] == nil { // Shelly Motion has no other topic
			b.addFields("", fields, func(_, name string) (string, bool) { return "", name != "timestamp" })
		}
	case isShellyProbeError(kind, v):
		b.Report("probe", 1, "The probe of "+reading.QuoteChannel(channel)+" cannot be read, so there is a gap. Check its wires.")
	case kind == "sensor.unit":
		if len(d.scales) < d.room.Devices() && len(device) <= maxNameSize {
			d.scales[strings.Clone(device)] = degrees(bareText(m.Payload))
		}
	case kind == "sensor.temperature": // in the scale that the device is set to
		b.add(channel, v, d.scales[device])
	case fields != nil:
		b.addFields(strings.TrimSuffix(channel, ".status"), fields, func(_, name string) (string, bool) {
			return "", name != "source" && name != "has_timer" && !strings.HasPrefix(name, "timer_")
		})
	case v == "on" || v == "off":
		b.add(channel, reading.Switch(textOf(v)), "")
	case v == "overpower" && kind == "relay": // it has switched itself off
		b.add(channel, false, "")
	default:
		b.add(channel, v, shellyGen1Units[kind])
	}
}

// isShellyProbeError finds the 999 that Gen1 sends in place of a temperature or a humidity.
func isShellyProbeError(kind string, v any) bool {
	n, _ := numberOf(v)
	return n == 999 && (strings.HasSuffix(kind, "temperature") || strings.HasSuffix(kind, "humidity"))
}
