package payload

import (
	"maps"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
)

// maxAvailabilities is how many availability topics of an entity are followed.
const maxAvailabilities = 8

// An entity is one value that Home Assistant discovery announces.
type entity struct {
	device    string
	info      records.DeviceInfo
	published time.Time // of its latest config
	name      string    // its channel
	longName  string    // its channel, if another entity of the device has the same name
	topic     string
	template  valueTemplate
	unit      string
	on, off   string // its payloads, if it has two states
	sources   []availability
	mode      string // how the sources combine: all, any or latest
	latest    Presence
	foreign   bool // its topic belongs to another type
	described bool // that type's device has been given its info
}

// An availability is a topic that says whether an entity can be reached.
type availability struct {
	topic           string
	template        valueTemplate
	online, offline string
	said            Presence
}

// unavailable reports whether the entity's availability topics have said that it cannot be reached.
func (e *entity) unavailable() bool {
	down := 0
	for _, s := range e.sources {
		if s.said == Offline {
			down++
		}
	}
	switch e.mode {
	case "all":
		return down > 0
	case "any":
		return down > 0 && down == len(e.sources)
	}
	return e.latest == Offline
}

// topics returns the topics or filters that are followed for the entity.
func (e *entity) topics() []string {
	all := []string{e.topic}
	if e.foreign {
		return all
	}
	for _, s := range e.sources {
		all = append(all, s.topic)
	}
	return all
}

// size returns about how many bytes the entity takes.
func (e *entity) size() int {
	const overhead = 600
	i := e.info
	n := overhead + len(e.device) + len(e.name) + len(e.longName) + len(e.topic) + len(e.unit) + len(e.on) + len(e.off) + len(e.mode) +
		len(i.Description) + len(i.Manufacturer) + len(i.Model) + len(i.FirmwareVersion) +
		len(i.HardwareVersion) + len(i.SerialNumber) + len(i.DescriptiveLocation)
	n += 32 * (len(e.template.path) + len(e.template.filters))
	for _, s := range e.sources {
		n += overhead + len(s.topic) + len(s.online) + len(s.offline) + 32*(len(s.template.path)+len(s.template.filters))
	}
	return n
}

// discoveredValues are the values that a config can have: the end of the channel's name, and the keys of its topic and template.
var discoveredValues = []struct {
	suffix          string
	topic, template []string
}{
	{
		"", []string{"state_topic", "stat_t"},
		[]string{"value_template", "val_tpl", "state_value_template", "stat_val_tpl", "state_template", "stat_tpl"},
	},
	{".brightness", []string{"brightness_state_topic", "bri_stat_t"}, []string{"brightness_value_template", "bri_val_tpl"}},
	{".position", []string{"position_topic", "pos_t"}, []string{"position_template", "pos_tpl"}},
	{".current_temperature", []string{"current_temperature_topic", "curr_temp_t"}, []string{"current_temperature_template", "curr_temp_tpl"}},
	{".temperature", []string{"temperature_state_topic", "temp_stat_t"}, []string{"temperature_state_template", "temp_stat_tpl"}},
	{".mode", []string{"mode_state_topic", "mode_stat_t"}, []string{"mode_state_template", "mode_stat_tpl"}},
}

// sharedKeys are those that the components of a device's config inherit, each with its abbreviation.
var sharedKeys = [][]string{
	{"~"}, {"device", "dev"}, {"state_topic", "stat_t"}, {"availability", "avty"}, {"availability_topic", "avty_t"},
	{"availability_mode", "avty_mode"}, {"availability_template", "avty_tpl"}, {"payload_available", "pl_avail"}, {"payload_not_available", "pl_not_avail"},
}

// parseDiscovery returns the entities of a config. path is COMPONENT/[NODE/]OBJECT.
func parseDiscovery(path []string, config object) []*entity {
	if path[0] != "device" {
		return parseEntities(path, config)
	}
	var all []*entity
	components := config.object("components", "cmps")
	for _, id := range components.names() {
		own := maps.Clone(components.object(id))
		if len(own) <= 1 { // nothing but its platform: it is removed
			continue
		}
		for _, key := range sharedKeys {
			if own.get(key...) == nil {
				own[key[0]] = config.get(key...)
			}
		}
		all = append(all, parseEntities([]string{own.text("platform", "p"), path[len(path)-1], id}, own)...)
	}
	return all
}

func parseEntities(path []string, config object) []*entity {
	var all []*entity
	for _, value := range discoveredValues {
		topic := expandBase(config.text(value.topic...), config)
		if topic == "" {
			continue
		}
		e := &entity{
			name: path[len(path)-1] + value.suffix, longName: strings.Join(path, ".") + value.suffix,
			topic: topic, template: parseValueTemplate(config.text(value.template...)),
			sources: parseAvailability(config), mode: config.text("availability_mode", "avty_mode"),
		}
		e.device, e.info = discoveredDevice(path, config)
		if value.suffix == "" {
			e.readState(path[0], config)
		}
		all = append(all, e)
	}
	return all
}

// readState reads the options of an entity's main value.
func (e *entity) readState(component string, config object) {
	e.unit = config.text("unit_of_measurement", "unit_of_meas")
	switch component {
	case "binary_sensor", "switch", "light", "fan", "siren", "humidifier":
		e.on = renderedOr(config.get("state_on", "stat_on", "payload_on", "pl_on"), "ON")
		e.off = renderedOr(config.get("state_off", "stat_off", "payload_off", "pl_off"), "OFF")
	}
	if component == "light" && config.text("schema") == "json" {
		e.template = parseValueTemplate("{{ value_json.state }}")
	}
	if component == "event" && len(e.template.path) == 0 && !e.template.unknown {
		e.template = parseValueTemplate("{{ value_json.event_type }}")
	}
}

func renderedOr(v any, usual string) string {
	if v == nil {
		return usual
	}
	return rendered(v)
}

// expandBase replaces a ~ at either end of a topic.
func expandBase(topic string, config object) string {
	base := config.text("~")
	switch {
	case base == "":
	case len(base) > maxNameSize && strings.Contains(topic, "~"):
		return "" // it would be copied for each component
	case strings.HasPrefix(topic, "~"):
		return base + topic[1:]
	case strings.HasSuffix(topic, "~"):
		return topic[:len(topic)-1] + base
	}
	return topic
}

func parseAvailability(config object) []availability {
	read := func(fields object, topic, template string) availability {
		return availability{
			topic: expandBase(topic, config), template: parseValueTemplate(template),
			online:  renderedOr(fields.get("payload_available", "pl_avail"), "online"),
			offline: renderedOr(fields.get("payload_not_available", "pl_not_avail"), "offline"),
		}
	}
	if topic := config.text("availability_topic", "avty_t"); topic != "" {
		return []availability{read(config, topic, config.text("availability_template", "avty_tpl"))}
	}
	items := config.list("availability", "avty")
	if config.object("availability", "avty") != nil {
		items = []any{config.get("availability", "avty")}
	}
	var all []availability
	for _, item := range items[:min(len(items), maxAvailabilities)] {
		fields := asObject(item)
		all = append(all, read(fields, fields.text("topic", "t"), fields.text("value_template", "val_tpl")))
	}
	return all
}

// discoveredDevice returns the name and description of an entity's device. An entity without a device is its own device.
func discoveredDevice(path []string, config object) (string, records.DeviceInfo) {
	device := config.object("device", "dev")
	info := records.DeviceInfo{
		Description: device.text("name"), Manufacturer: device.text("manufacturer", "mf"), Model: device.text("model", "mdl"),
		FirmwareVersion: device.text("sw_version", "sw"), HardwareVersion: device.text("hw_version", "hw"),
		SerialNumber: device.text("serial_number", "sn"), DescriptiveLocation: device.text("suggested_area", "sa"),
	}
	name := device.text("identifiers", "ids")
	if ids := device.list("identifiers", "ids"); len(ids) > 0 {
		name = textOf(ids[0])
	}
	if connections := device.list("connections", "cns"); name == "" && len(connections) > 0 {
		if pair, _ := connections[0].([]any); len(pair) == 2 {
			name = strings.ReplaceAll(textOf(pair[1]), ":", "")
		}
	}
	if name == "" {
		name = path[1]
	}
	if device == nil && len(path) == 2 {
		info.Description = config.text("name")
	}
	return name, info
}
