package mapping

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A variant is a usual way in which the topics of a preset's firmware differ from its templates.
type variant struct {
	signature                  string // a filter, without the prefix
	events, presence, commands []string
}

// tasmotaVariant returns the variant for a FullTopic, in which %s stands for tele, stat and cmnd.
func tasmotaVariant(fullTopic string) variant {
	tele := fmt.Sprintf(fullTopic, "tele")
	return variant{
		signature: strings.ReplaceAll(tele, "{device}", "+") + "/+",
		events:    []string{tele + "/{event}", fmt.Sprintf(fullTopic, "stat") + "/{event}"},
		presence:  []string{tele + "/LWT"},
		commands:  []string{fmt.Sprintf(fullTopic, "cmnd") + "/{command}"},
	}
}

// eventVariant returns the variant that needs one more template for events.
func eventVariant(template string) variant {
	wild := strings.NewReplacer("{device}", "+", "{channel}", "+")
	return variant{signature: wild.Replace(template), events: []string{template}}
}

// variants has the variants of each preset.
var variants = map[string][]variant{
	"tasmota": {
		tasmotaVariant("%s/{device}/{device}"), tasmotaVariant("%s/{device}/{device}/{device}"),
		tasmotaVariant("{device}/%s"), tasmotaVariant("{device}/{device}/%s"),
	},
	"esphome": {
		eventVariant("{device}/alarm_control_panel/{channel}/state"), eventVariant("{device}/date/{channel}/state"),
		eventVariant("{device}/time/{channel}/state"), eventVariant("{device}/datetime/{channel}/state"),
	},
	"chirpstack": {eventVariant("application/+/device/{device}/rx")},
}

// belowAnyPrefix has the filters that recognise a preset's firmware below a prefix which no type has.
var belowAnyPrefix = map[string][]string{
	"tasmota":     {"tele/+/+"},
	"zigbee2mqtt": {"bridge/devices", "bridge/state"},
	"shelly":      {"+/events/rpc", "+/status/switch:0"},
	"shelly-gen1": {"+/relay/0"},
	"esphome":     {"+/sensor/+/state", "+/switch/+/state"},
	"homie":       {"+/$state"},
	"chirpstack":  {"application/+/device/+/event/up"},
	"sparkplug":   {"+/NBIRTH/+"},
}

// maxPrefixLevels is how long a prefix may be for its topics to be noticed.
const maxPrefixLevels = 2

// A NearMiss is a shape of topics that nearly fit the preset of a type.
type NearMiss struct {
	Type   string
	Filter topic.Filter

	variant      variant
	prefixLevels int // instead of a variant: how many of the topic's levels are another prefix
}

func nearMissesOf(typ string, m *Mapping) (all []NearMiss) {
	add := func(text string, miss NearMiss) {
		if filter, err := topic.ParseFilter(text); err == nil {
			miss.Type, miss.Filter = typ, filter
			all = append(all, miss)
		}
	}
	if m.AWSShadow {
		add(ingestRoot+"#", NearMiss{})
	}
	for _, v := range variants[m.Preset] {
		add(m.orPrefixed(nil, []string{v.signature})[0], NearMiss{variant: v})
	}
	for _, signature := range belowAnyPrefix[m.Preset] {
		for levels := 1; levels <= maxPrefixLevels; levels++ {
			add(strings.Repeat("+/", levels)+signature, NearMiss{prefixLevels: levels})
		}
	}
	return all
}

// NearMissFilters returns the filters to subscribe to for NearMiss.
func (t *Table) NearMissFilters() (filters []string) {
	if t == nil {
		return nil
	}
	for _, miss := range t.nearMisses {
		filters = append(filters, miss.Filter.String())
	}
	return filters
}

// NearMiss reports whether a topic that no template matches nearly fits a preset in use.
func (t *Table) NearMiss(name topic.Name) (NearMiss, bool) {
	if t == nil || len(name.String()) > maxTemplate {
		return NearMiss{}, false
	}
	i := slices.IndexFunc(t.nearMisses, func(miss NearMiss) bool { return miss.Filter.Match(name) })
	if i < 0 {
		return NearMiss{}, false
	}
	return t.nearMisses[i], true
}

// Advice explains a near miss. It ends in a command that maps the topic, and that the table would accept.
func (t *Table) Advice(miss NearMiss, name topic.Name) string {
	if strings.HasPrefix(name.String(), ingestRoot) {
		return fmt.Sprintf("The topic %s of basic ingest reaches its subscribers, but is not recorded. "+
			"Give the type a template for it; see: keepmq manual aws", safetext.Quote(name.String()))
	}
	text := fmt.Sprintf("The topic %s nearly fits the preset %s, but belongs to no device. ", safetext.Quote(name.String()), t.types[miss.Type].Preset)
	for _, p := range t.proposals(miss, name) {
		if t.accepts(p, name) {
			return text + p.effect + ", run: keepmq type " + safetext.ShellWords(p.words...)
		}
	}
	return text + "Its templates would overlap others; see: keepmq manual topics"
}

// A proposal is a mapping for a type, with the arguments of keepmq type that set it.
type proposal struct {
	typ     string
	mapping Mapping
	words   []string
	effect  string
}

// proposals returns the ways to map a near miss, the best one first.
func (t *Table) proposals(miss NearMiss, name topic.Name) []proposal {
	m := *t.types[miss.Type]
	if miss.prefixLevels == 0 {
		return []proposal{
			withVariant(miss, m, m, "To map such topics too"),
			withVariant(miss, m, Mapping{}, "They overlap the type's present topics. To map them in place of those"),
		}
	}
	prefix := strings.Join(strings.Split(name.String(), "/")[:miss.prefixLevels], "/")
	p := proposal{typ: t.freeName(m.Preset), effect: "To map such topics"}
	p.mapping = Mapping{Preset: m.Preset, Prefix: prefix}
	p.words = []string{"create", p.typ, "--preset", m.Preset, "--prefix", prefix}
	return []proposal{p}
}

// withVariant proposes m with the templates of kept, and those of a variant.
func withVariant(miss NearMiss, m, kept Mapping, effect string) proposal {
	p := proposal{typ: miss.Type, mapping: m, words: []string{"set", miss.Type}, effect: effect}
	if kept.Preset != "" {
		p.words = append(p.words, "--add")
	}
	set := func(role Role, list *[]string, kept, added []string) {
		if len(added) == 0 {
			return
		}
		*list = slices.Concat(kept, m.orPrefixed(nil, added))
		for _, template := range m.orPrefixed(nil, added) {
			p.words = append(p.words, "--"+string(role), template)
		}
	}
	set(Events, &p.mapping.Events, kept.Events, miss.variant.events)
	set(Presence, &p.mapping.Presence, kept.Presence, miss.variant.presence)
	set(Commands, &p.mapping.Commands, kept.Commands, miss.variant.commands)
	return p
}

// freeName returns a name with a number that no type has.
func (t *Table) freeName(base string) string {
	for n := 2; ; n++ {
		name := fmt.Sprintf("%s-%d", base, n)
		if _, taken := t.types[name]; !taken {
			return name
		}
	}
}

// accepts reports whether a proposal is valid beside the other types, and maps a topic.
func (t *Table) accepts(p proposal, name topic.Name) bool {
	whole, err := p.mapping.WithPreset()
	if err != nil || whole.Check() != nil {
		return false
	}
	types := maps.Clone(t.types)
	types[p.typ] = &whole
	table, err := NewTable(types)
	if err != nil || table.Check(p.typ) != nil {
		return false
	}
	match, _ := table.Match(name)
	return match.Type == p.typ
}
