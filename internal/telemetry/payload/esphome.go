package payload

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// espHome reads the states of ESPHome's components. Their units are only in Home Assistant discovery.
type espHome struct {
	Config
	words      generic
	devices    map[string]*espDevice // those that have sent more than a status
	components int
	// announced holds the updates from the topic without the prefix, until the same principal sends a state.
	announced map[ownTopic]Update
}

type espDevice struct {
	from auth.Principal // of its last state
	// owners has the kind of component, such as sensor, that each channel's plain name belongs to. It is stored.
	owners map[string]string
	// replayed has the channels whose owner is only known from a retained message.
	replayed map[string]bool
	changed  time.Time // the arrival of the last message that changed owners
}

func newESPHome(c Config) Decoder {
	d := &espHome{Config: c, words: generic{mapping: c.Mapping}, devices: map[string]*espDevice{}, announced: map[ownTopic]Update{}}
	for name, state := range c.States {
		var owners map[string]string
		if device := d.device(name); device != nil && json.Unmarshal([]byte(state), &owners) == nil {
			maps.Copy(device.owners, owners)
			d.components += len(owners)
		}
	}
	return d
}

// device returns what is known of a device, or nil if there is no room.
func (d *espHome) device(name string) *espDevice {
	if d.devices[name] == nil && len(d.devices) < d.Room.Devices() && len(name) <= maxNameSize {
		d.devices[strings.Clone(name)] = &espDevice{owners: map[string]string{}, replayed: map[string]bool{}}
	}
	return d.devices[name]
}

// Decode implements Decoder.
func (d *espHome) Decode(m *Message, out *Result) {
	name := m.Match.Device
	if m.Match.Role != mapping.Presence {
		d.device(name)
	}
	switch {
	case len(m.Payload) == 0:
	case m.Match.Role == mapping.Presence:
		// Many other programs have a topic NAME/status, so that alone registers no device.
		if d.devices[name] != nil || d.words.presence(m.Payload) == Offline {
			d.words.addPresence(m, out)
		}
	case m.Match.Role == mapping.Metadata:
		out.add(Update{Device: name, Info: espHomeInfo(m.Payload)})
	default:
		d.state(m, out)
	}
}

func espHomeInfo(payload []byte) records.DeviceInfo {
	fields := parseObject(payload)
	return records.DeviceInfo{
		Description: fields.text("friendly_name"), SerialNumber: fields.text("mac"),
		Model: fields.text("board"), FirmwareVersion: fields.text("version"),
	}
}

// Listen implements Listener. All prefixes share the topic, so it describes only a device of the same publisher.
func (d *espHome) Listen(m *Message, out *Result) {
	name, ok := strings.CutPrefix(m.Topic.String(), "esphome/discover/")
	if !ok || m.Match.Type == d.Type || len(name)+len(m.Payload) > 2*maxNameSize {
		return
	}
	u := Update{Info: espHomeInfo(m.Payload), InfoPublished: m.Published}
	if device := d.devices[name]; device != nil && device.from == m.From && len(m.Payload) > 0 {
		u.Type, u.Device = d.Type, name
		out.add(u)
	} else if len(d.announced) < d.Room.Devices() {
		d.announced[ownTopic{m.From, name}] = u
	}
}

func (d *espHome) state(m *Message, out *Result) {
	key := ownTopic{m.From, m.Match.Device}
	u := d.announced[key]
	delete(d.announced, key)
	b, channel := newBuilder(m), m.Match.Channel
	if device := d.devices[key.name]; device != nil {
		device.from = m.From
		channel = d.channel(device, b)
		if !m.Arrived.After(device.changed) { // also when the mapper repeats a batch that it could not store
			state, _ := json.Marshal(device.owners) //nolint:errcheck // texts always marshal
			u.State = string(state)
		}
	}
	addESPHomeState(b, channel, m.Payload)
	u.Device, u.Presence, u.Event = key.name, Online, b.event()
	out.add(u)
}

// channel gives distinct channels to components with the same name. The first keeps the plain name, so that no channel
// is ever renamed or mixed. Retained messages have no order, so among them a sensor comes first.
func (d *espHome) channel(device *espDevice, b *builder) string {
	m := b.message
	name, component := m.Match.Channel, espComponent(m)
	own := func(channel string) {
		device.owners[strings.Clone(channel)] = strings.Clone(component)
		device.changed = m.Arrived
		d.components++
	}
	owner := device.owners[name]
	hasRoom := d.components < d.Room.Channels() && len(device.owners) < maxDeviceEntities && len(name)+len(component) < reading.MaxName
	switch {
	case component == "" || owner == component:
		return name
	case owner == "" || m.Replayed && device.replayed[name] && espRank(component) > espRank(owner):
		if hasRoom {
			own(name)
			device.replayed[strings.Clone(name)] = m.Replayed
		}
		return name
	}
	qualified := component + "." + name
	if device.owners[qualified] == "" && hasRoom && !m.Replayed {
		own(qualified)
		b.ReportGuess("components named "+name, fmt.Sprintf("Two components have one name. The channel %s has the %s, and %s the other. "+
			"To name all channels by their component, see: keepmq manual presets", reading.QuoteChannel(name), owner, reading.QuoteChannel(qualified)))
	}
	return qualified
}

func espRank(component string) int {
	return slices.Index([]string{"binary_sensor", "sensor"}, component)
}

// espComponent returns the level before the channel in a topic such as plug/sensor/power/state, or "".
func espComponent(m *Message) string {
	before, ok := strings.CutSuffix(m.Topic.String(), "/"+strings.ReplaceAll(m.Match.Channel, ".", "/")+"/state")
	if !ok {
		return ""
	}
	return lastLevel(before)
}

func addESPHomeState(b *builder, channel string, payload []byte) {
	if fields := parseObject(payload); fields != nil { // a light or an event
		b.add(channel, switchState(fields["state"]), "")
		delete(fields, "state")
		b.addFields(channel, fields, keepAll)
		return
	}
	text := bareText(payload)
	if !strings.EqualFold(text, "nan") && text != "None" { // how a sensor says that it has no value yet
		b.add(channel, switchState(text), "")
	}
}
