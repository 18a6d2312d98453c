package payload

import (
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// Bounds of what a homeAssistant decoder remembers.
const (
	maxDiscoveryBytes = 64 << 20 // about 40,000 usual entities
	maxDeviceEntities = 2000
)

// homeAssistant follows the topics that Home Assistant discovery announces. An entity gets
// only the messages of the principal that announced it.
type homeAssistant struct {
	Config
	configs  map[string]discoveryConfig // by topic
	states   map[ownTopic][]*entity
	watchers map[ownTopic][]*entity // by availability topic
	devices  map[string][]*entity   // those that are not foreign
	topics   announcedTopics
	bytes    int
}

type discoveryConfig struct {
	from     auth.Principal
	sum      [sha256.Size]byte
	entities []*entity
}

func newHomeAssistant(c Config) Decoder {
	return &homeAssistant{
		Config: c, configs: map[string]discoveryConfig{},
		states: map[ownTopic][]*entity{}, watchers: map[ownTopic][]*entity{}, devices: map[string][]*entity{},
	}
}

// Declares implements Dependent.
func (*homeAssistant) Declares(m *Message) bool { return m.Match.Role == mapping.Metadata }

// Decode implements Decoder.
func (d *homeAssistant) Decode(m *Message, out *Result) {
	if m.Match.Role == mapping.Metadata {
		d.configure(m, out)
		return
	}
	announced := d.topics.matching(m.Topic)
	doc := &document{payload: m.Payload}
	var entities []*entity
	for _, text := range announced {
		key := ownTopic{m.From, text}
		out.Claimed = out.Claimed || len(d.states[key])+len(d.watchers[key]) > 0
		if len(m.Payload) > 0 {
			d.readAvailability(key, doc, out)
			entities = append(entities, d.states[key]...)
		}
	}
	d.readStates(m, entities, doc, out)
	if len(announced) > 0 && !out.Claimed && len(m.Payload) > 0 && m.From.Kind != auth.System {
		out.Hints = append(out.Hints, Hint{Type: d.Type, Kind: "other publisher", Text: "The topic " + reading.QuoteChannel(m.Topic.String()) +
			" is not recorded for its discovered device, because another credential has published its config. " +
			"Publish both with one credential, or give the topic a type of its own: keepmq type suggest"})
	}
}

func (d *homeAssistant) configure(m *Message, out *Result) {
	name := m.Topic.String()
	path := strings.Split(strings.TrimPrefix(name, d.Mapping.Prefix+"/"), "/")
	fields := parseObject(m.Payload)
	if len(path) < 3 || fields["migrate_discovery"] != nil {
		return
	}
	config := discoveryConfig{from: m.From, sum: sha256.Sum256(m.Payload)}
	before := d.configs[name]
	if before.from == config.from && before.sum == config.sum {
		d.announce(m, before.entities, out) // and keep what is known of their availability
		return
	}
	d.remove(name)
	if fields == nil && len(m.Payload) > 0 {
		out.Problem("discovery", 1, "A discovery config is not a JSON object, and is ignored. Check the device that sends it.")
	}
	for _, e := range parseDiscovery(path[:len(path)-1], fields) {
		if d.bytes+e.size() > maxDiscoveryBytes || len(d.devices[e.device]) >= maxDeviceEntities || len(name) > maxNameSize {
			out.tooMany("discovered entities")
			continue
		}
		d.insert(e, m.From)
		for _, text := range e.topics() {
			if !d.topics.add(text) {
				out.Problem("wildcard", 0, "A discovery config has a malformed topic filter, or over 1,000 filters end alike. Its entity is not recorded.")
			}
		}
		config.entities = append(config.entities, e)
	}
	if len(config.entities) > 0 {
		d.configs[name] = config
	}
	d.announce(m, config.entities, out)
	if i := slices.IndexFunc(before.entities, isOwn); i >= 0 && len(d.devices[before.entities[i].device]) == 0 {
		out.add(Update{Device: before.entities[i].device, Presence: Offline})
	}
}

func isOwn(e *entity) bool { return !e.foreign }

// announce registers the device of a config's entities.
func (d *homeAssistant) announce(m *Message, entities []*entity, out *Result) {
	for _, e := range entities {
		e.published = m.Published
	}
	if i := slices.IndexFunc(entities, isOwn); i >= 0 {
		out.add(Update{Device: entities[i].device, Info: entities[i].info})
	}
}

func (d *homeAssistant) insert(e *entity, from auth.Principal) {
	if name, err := topic.ParseName(e.topic); err == nil {
		_, e.foreign = d.Table.Match(name)
	}
	d.bytes += e.size()
	key := ownTopic{from, e.topic}
	d.states[key] = append(d.states[key], e)
	if e.foreign {
		return
	}
	d.devices[e.device] = append(d.devices[e.device], e)
	for _, s := range e.sources {
		key.name = s.topic
		d.watchers[key] = append(d.watchers[key], e)
	}
}

func (d *homeAssistant) remove(name string) {
	config := d.configs[name]
	delete(d.configs, name)
	for _, e := range config.entities {
		d.bytes -= e.size()
		for _, text := range e.topics() {
			d.topics.remove(text)
		}
		unlist(d.states, ownTopic{config.from, e.topic}, e)
		unlist(d.devices, e.device, e)
		for _, s := range e.sources {
			unlist(d.watchers, ownTopic{config.from, s.topic}, e)
		}
	}
}

func unlist[K comparable](lists map[K][]*entity, key K, e *entity) {
	lists[key] = slices.DeleteFunc(lists[key], func(other *entity) bool { return other == e })
	if len(lists[key]) == 0 {
		delete(lists, key)
	}
}

// readAvailability takes a device offline when all its entities that have an availability are unavailable.
func (d *homeAssistant) readAvailability(key ownTopic, doc *document, out *Result) {
	changed := map[string]bool{}
	for _, e := range d.watchers[key] {
		for i := range e.sources {
			s := &e.sources[i]
			if s.topic != key.name {
				continue
			}
			v, ok := s.template.evaluate(doc)
			switch {
			case !ok:
				out.Problem("availability", 0, "An availability template cannot be evaluated, so presence follows the connection. Use a form such as {{ value_json.state }}.")
			case rendered(v) == s.online:
				s.said, e.latest, changed[e.device] = Online, Online, true
			case rendered(v) == s.offline:
				s.said, e.latest, changed[e.device] = Offline, Offline, true
			}
		}
	}
	for device := range changed {
		out.add(Update{Type: d.Type, Device: device, Presence: d.presence(device)})
	}
}

func (d *homeAssistant) presence(device string) Presence {
	presence := Online
	for _, e := range d.devices[device] {
		if len(e.sources) == 0 {
			continue
		}
		if !e.unavailable() {
			return Online
		}
		presence = Offline
	}
	return presence
}

func (d *homeAssistant) readStates(m *Message, entities []*entity, doc *document, out *Result) {
	builders := map[string]*builder{}
	for _, e := range entities {
		if builders[e.device] == nil {
			builders[e.device] = newBuilder(m)
		}
		e.addValue(builders[e.device], d.channel(e), doc)
	}
	for device, b := range builders {
		u := Update{Device: device, Event: b.event()}
		if !m.Replayed && d.presence(device) == Online {
			u.Presence = Online
		}
		out.add(u)
	}
}

// channel returns a name that no other entity of the device has, whichever was announced first.
func (d *homeAssistant) channel(e *entity) string {
	for _, other := range d.devices[e.device] {
		if other.name == e.name && other.longName != e.longName {
			return e.longName
		}
	}
	return e.name
}

func (e *entity) addValue(b *builder, channel string, doc *document) {
	v, ok := e.template.evaluate(doc)
	switch {
	case !ok:
		b.Report("template", 1, "The template of "+reading.QuoteChannel(channel)+" cannot be evaluated for a message. "+
			"Use a form such as {{ value_json.a.b | float | round(1) }}, or map the topic with a type of its own.")
	case v == nil:
	case e.on == e.off:
		b.add(channel, switchState(v), e.unit)
	case rendered(v) == e.on || rendered(v) == e.off:
		b.add(channel, rendered(v) == e.on, "")
	default:
		b.Report("state", 1, "The state of "+reading.QuoteChannel(channel)+" is neither its payload_on nor its payload_off. Check its discovery config.")
	}
}

// Describe implements Describer. It also follows availability topics that another type's template matches.
func (d *homeAssistant) Describe(m *Message, out *Result) {
	for _, text := range d.topics.matching(m.Topic) {
		key := ownTopic{m.From, text}
		if len(out.Updates) == 1 && m.Match.Role == mapping.Events {
			d.describe(m, d.states[key], &out.Updates[0])
		}
		if len(d.watchers[key]) > 0 && len(m.Payload) > 0 {
			d.readAvailability(key, &document{payload: m.Payload}, out)
		}
	}
}

// describe acts on a device's own message, and not on the config, so that nobody can describe somebody else's device.
func (d *homeAssistant) describe(m *Message, entities []*entity, u *Update) {
	for _, e := range entities {
		if !e.described && u.Info == (records.DeviceInfo{}) {
			e.described, u.Info, u.InfoPublished = true, e.info, e.published
			if d.Table.Of(m.Match.Type).Shared() { // a bridge describes its devices itself, and better
				u.Info = records.DeviceInfo{Description: e.info.Description}
			}
		}
		channel := e.template.channel()
		if channel == "" && len(u.Event.Values) == 1 {
			channel = u.Event.Values[0].Channel
		}
		recorded := slices.ContainsFunc(u.Event.Values, func(v reading.Value) bool { return v.Channel == channel })
		if recorded && !e.template.unknown && u.Event.Units[channel] == "" {
			u.Event.SetUnit(channel, e.unit)
		}
	}
}
