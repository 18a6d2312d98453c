package payload

import (
	"cmp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// KindNoCodec is the kind of the problem of an uplink whose bytes nothing has decoded.
const KindNoCodec = "codec"

// addUplink adds the fields that a codec has decoded from an uplink, and the signal at the gateway that received it best.
// The radio's channels have a prefix, because codecs often have fields named battery or rssi.
func addUplink(b *builder, decoded object, hasPayload bool, gateways []any) {
	if decoded == nil && hasPayload {
		b.Report(KindNoCodec, 1, "An uplink has bytes, but no decoded values. Give the device a codec or payload formatter in the network server, "+
			"or its type a decoder with keepmq type decoder set.")
	}
	received := b.at
	b.takeDecodedTime(decoded)
	b.addFields("", decoded, keepAll)
	b.at = received
	var best object
	var strongest float64
	for _, item := range gateways {
		gateway := asObject(item)
		rssi, ok := numberOf(gateway.get("rssi", "channel_rssi"))
		if ok && (best == nil || rssi > strongest) {
			best, strongest = gateway, rssi
		}
	}
	if best != nil {
		b.add("lora.rssi", strongest, "dBm")
		b.add("lora.snr", orZero(best.get("snr", "loRaSNR")), "dB")
	}
}

// takeDecodedTime removes the time field from a decoded uplink, and uses it as the time of the readings.
// A field that merely has such a name, for example for a number of minutes, stays a reading.
func (b *builder) takeDecodedTime(decoded object) {
	paths := []string{"ts", "time", "timestamp"}
	if stated := b.message.TimeField; stated != "" && !b.message.WrongClock {
		for _, prefix := range []string{"object.", "uplink_message.", "decoded_payload."} {
			stated = strings.TrimPrefix(stated, prefix)
		}
		paths = slices.Insert(paths, 0, stated)
	}
	for _, path := range paths {
		holder, name := reading.FindPath(decoded, path)
		t, ok := reading.ParseTime(holder[name])
		if !ok || t.Year() < firstRealYear {
			continue
		}
		received := b.at
		b.setTime(path, holder[name])
		b.at = cmp.Or(b.at, received)
		delete(holder, name)
		return
	}
}

// orZero restores the 0 that protobuf's JSON leaves out.
func orZero(v any) any {
	if v == nil {
		return 0.0
	}
	return v
}

func addLocation(b *builder, location object) {
	b.add("location.latitude", location["latitude"], "°")
	b.add("location.longitude", location["longitude"], "°")
	b.add("location.altitude", location["altitude"], "m")
}

// chirpStack reads the JSON events of ChirpStack 4 and 3.
type chirpStack struct{}

func newChirpStack(Config) Decoder { return chirpStack{} }

// Decode implements Decoder.
func (chirpStack) Decode(m *Message, out *Result) {
	kind := lastLevel(m.Topic.String())
	if kind == "rx" { // before version 3.11
		kind = "up"
	}
	// The other events come from the network server itself, and do not show that the device is alive.
	if len(m.Payload) == 0 || kind != "up" && kind != "join" && kind != "status" && kind != "location" {
		return
	}
	b := newBuilder(m)
	fields := b.object(m.Payload)
	b.setTime("time", fields.get("time", "publishedAt"))
	switch {
	case fields == nil:
	case kind == "up":
		decoded := fields.object("object", "objectJSON")
		if decoded == nil {
			decoded = parseObject([]byte(fields.text("objectJSON")))
		}
		addUplink(b, decoded, fields.text("data") != "", fields.list("rxInfo"))
	case kind == "status":
		b.add("lora.margin", orZero(fields["margin"]), "dB")
		if fields["externalPowerSource"] != true && fields["batteryLevelUnavailable"] != true {
			b.add("lora.battery", orZero(fields["batteryLevel"]), "%")
		}
	case kind == "location":
		addLocation(b, fields.object("location"))
	}
	about := fields.object("deviceInfo")
	if about == nil {
		about = fields // version 3
	}
	info := records.DeviceInfo{Description: about.text("deviceName"), Model: about.text("deviceProfileName")}
	out.add(Update{Device: m.Match.Device, Presence: Online, Event: b.event(), Info: info, Tags: about.object("tags")})
}

// thingsStack reads the JSON messages of The Things Stack.
type thingsStack struct {
	room   *Room
	owners map[string]endDevice // by name, which is unique only within an application
}

type endDevice struct{ application, eui string }

func newThingsStack(c Config) Decoder {
	return &thingsStack{room: c.Room, owners: map[string]endDevice{}}
}

// Decode implements Decoder.
func (d *thingsStack) Decode(m *Message, out *Result) {
	if len(m.Payload) == 0 {
		return
	}
	b := newBuilder(m)
	fields := b.object(m.Payload)
	ids, uplink := fields.object("end_device_ids"), fields.object("uplink_message")
	if d.belongsToOtherDevice(m.Match.Device, endDevice{ids.object("application_ids").text("application_id"), ids.text("dev_eui")}) {
		out.Problem("namesake", 1, "Two applications have different devices with the same id. Give each application a type with templates of its own.")
		return
	}
	b.setTime("received_at", fields["received_at"])
	addUplink(b, uplink.object("decoded_payload"), uplink.text("frm_payload") != "" && uplink["f_port"] != nil, uplink.list("rx_metadata"))
	addLocation(b, fields.object("location_solved").object("location"))
	if battery := uplink.object("last_battery_percentage"); battery != nil {
		b.setTime("received_at", battery["received_at"])
		b.add("lora.battery", battery["value"], "%")
	}
	version := uplink.object("version_ids")
	out.add(Update{Device: m.Match.Device, Presence: Online, Event: b.event(), Info: records.DeviceInfo{
		SerialNumber: ids.text("dev_eui"), Manufacturer: version.text("brand_id"), Model: version.text("model_id"),
		FirmwareVersion: version.text("firmware_version"), HardwareVersion: version.text("hardware_version"),
	}})
}

// belongsToOtherDevice reports whether a name belongs to another device. A device that has moved, or was replaced, counts as the same.
func (d *thingsStack) belongsToOtherDevice(name string, sender endDevice) bool {
	owner, known := d.owners[name]
	if sender.application == "" || owner == sender {
		return false
	}
	if known && owner.application != sender.application && owner.eui != sender.eui {
		return true
	}
	if (known || len(d.owners) < d.room.Devices()) && len(name)+len(sender.application)+len(sender.eui) <= maxNameSize {
		d.owners[strings.Clone(name)] = sender
	}
	return false
}
