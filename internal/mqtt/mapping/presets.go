package mapping

import (
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Hemtjanst is the name of a preset, and of the type with that preset that every home organisation has.
const Hemtjanst = "hemtjanst"

// loRaSilence allows for a device that reports once a day. A network server's connection says nothing about the device.
const loRaSilence = 25 * time.Hour

// Presets are all presets. A type keeps the templates that it was created with.
var Presets = []Preset{
	{
		Name: "tasmota", Title: "Tasmota",
		Mapping: Mapping{
			Events:   []string{"tele/{device}/{event}", "stat/{device}/{event}"},
			Presence: []string{"tele/{device}/LWT"},
			Commands: []string{"cmnd/{device}/{command}"},
			Metadata: []string{"tasmota/discovery/+/+"},
		},
		Signatures: []string{"tele/+/LWT", "tele/+/STATE", "tele/+/SENSOR"},
		Common:     []string{"tasmota/discovery/+/+"}, // with discovery turned off, it sends empty messages
	},
	{
		Name: "zigbee2mqtt", Title: "Zigbee2MQTT",
		Mapping: Mapping{
			Prefix:     "zigbee2mqtt",
			Events:     []string{"{device...}"}, // the decoder finds the end of a name with slashes
			Presence:   []string{"{device}/availability"},
			Commands:   []string{"{device}/set", "{device}/set/{command}", "{device}/get", "{device}/get/{command}"},
			Metadata:   []string{"bridge/#"},
			ConvertIDs: true,
		},
		Signatures: []string{"bridge/state", "bridge/devices"},
		Shared:     true,
	},
	{
		Name: "shelly", Title: "Shelly Gen2 and later",
		Mapping: Mapping{
			Events:     []string{"{device}/events/rpc", "{device}/status/{channel}"},
			Presence:   []string{"{device}/online"},
			Commands:   []string{"{device}/rpc", "{device}/command", "{device}/command/{command}"},
			Metadata:   []string{"{device}/announce"},
			ConvertIDs: true,
		},
		Signatures: []string{"+/events/rpc", "+/status/switch:0", "+/status/sys"},
	},
	{
		Name: "shelly-gen1", Title: "Shelly Gen1",
		Mapping: Mapping{
			Prefix:     "shellies",
			Events:     []string{"{device}/{channel...}"},
			Presence:   []string{"{device}/online"},
			Commands:   []string{"{device}/command", "{device}/{command}/{command}/command/#", "{device}/{command}/{command}/set"},
			Metadata:   []string{"{device}/announce"},
			Ignore:     []string{"announce", "command"},
			ConvertIDs: true,
		},
		Signatures: []string{"+/online", "+/relay/0", "+/sensor/+"},
		Common:     []string{"shellies/announce"},
	},
	{
		Name: "esphome", Title: "ESPHome",
		Mapping: Mapping{
			Events: []string{
				"{device}/sensor/{channel}/state", "{device}/binary_sensor/{channel}/state", "{device}/switch/{channel}/state",
				"{device}/light/{channel}/state", "{device}/number/{channel}/state", "{device}/select/{channel}/state",
				"{device}/text/{channel}/state", "{device}/lock/{channel}/state", "{device}/event/{channel}/state",
				"{device}/fan/{channel}/state", "{device}/fan/{channel}/{channel}/state",
				"{device}/cover/{channel}/state", "{device}/cover/{channel}/{channel}/state",
				"{device}/valve/{channel}/state", "{device}/valve/{channel}/{channel}/state",
				"{device}/climate/{channel}/{channel}/state", "{device}/alarm_control_panel/{channel}/state",
			},
			Presence:   []string{"{device}/status"},
			Commands:   []string{"{device}/+/{command}/command", "{device}/+/{command}/{command}/command"},
			Metadata:   []string{"esphome/discover/{device}"},
			Ignore:     []string{"{device}/debug"},
			ConvertIDs: true,
		},
		Signatures: []string{"+/sensor/+/state", "+/binary_sensor/+/state", "+/switch/+/state", "esphome/discover/+"},
		Unprefixed: []string{"esphome/discover/+"},
	},
	{
		Name: "homie", Title: "Homie 4",
		Mapping: Mapping{
			Prefix:     "homie",
			Events:     []string{"{device}/{channel...}"}, // the decoder leaves out other attributes
			Presence:   []string{"{device}/$state"},
			Commands:   []string{"{device}/{command}/{command}/set"},
			Metadata:   []string{"{device}/$name", "{device}/$mac", "{device}/$fw/+", "{device}/+/+/$datatype", "{device}/+/+/$unit"},
			Ignore:     []string{"$broadcast/#"},
			ConvertIDs: true,
		},
		Signatures: []string{"+/$homie", "+/$state"},
	},
	{
		Name: "chirpstack", Title: "ChirpStack",
		Mapping: Mapping{
			Events:       []string{"application/+/device/{device}/event/{event}"},
			Commands:     []string{"application/+/device/{device}/command/{command}"},
			OfflineAfter: loRaSilence,
		},
		Signatures: []string{"application/+/device/+/event/+"},
		Shared:     true, Tags: true,
	},
	{
		Name: "things-stack", Title: "The Things Stack",
		Mapping: Mapping{
			Prefix:       "v3",
			Events:       []string{"+/devices/{device}/up", "+/devices/{device}/join", "+/devices/{device}/location/solved"},
			Commands:     []string{"+/devices/{device}/down/{command}"},
			Ignore:       []string{"+/devices/+/service/data", "+/devices/+/up/normalized"},
			OfflineAfter: loRaSilence,
		},
		Signatures: []string{"+/devices/+/up", "+/devices/+/join"},
		Shared:     true,
	},
	{
		Name: "sparkplug", Title: "Sparkplug B",
		Mapping: Mapping{
			Prefix: "spBv1.0",
			Events: []string{
				"{device}/NBIRTH/{device}", "{device}/NDATA/{device}",
				"{device}/DBIRTH/{device}/{device}", "{device}/DDATA/{device}/{device}",
			},
			Presence:   []string{"{device}/NDEATH/{device}", "{device}/DDEATH/{device}/{device}"},
			Commands:   []string{"{device}/NCMD/{device}", "{device}/DCMD/{device}/{device}"},
			Ignore:     []string{"STATE/+"},
			ConvertIDs: true,
		},
		Signatures: []string{"+/NBIRTH/+", "+/NDATA/+", "+/DDATA/+/+"},
		Shared:     true,
	},
	{
		Name: "homeassistant", Title: "Home Assistant discovery",
		Mapping: Mapping{
			Prefix:     "homeassistant",
			Metadata:   []string{"+/+/config", "+/+/+/config"},
			Ignore:     []string{"status"},
			ConvertIDs: true,
		},
		Signatures: []string{"+/+/config", "+/+/+/config"},
		Shared:     true, Discovers: true,
	},
	{
		Name: Hemtjanst, Title: "Hemtjänst",
		Mapping: Mapping{Metadata: []string{"device/+", "announce/#"}, ConvertIDs: true},
		Shared:  true, Discovers: true, Adopts: true,
	},
}

// OfHome returns the mapping that a home organisation begins with. It applies whether or
// not the topics have the organisation's ID as a prefix.
func OfHome(org auth.OrgID) *Mapping {
	prefix := string(org) + "/"
	return &Mapping{
		Preset:   Hemtjanst,
		Metadata: []string{"device/+", "announce/#", prefix + "device/+", prefix + "announce/#"},
		Register: DefaultRegister, ConvertIDs: true,
	}
}
