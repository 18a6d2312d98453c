package mapping

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// MaxMapped is how many types of an organisation may have a mapping. A grant looks through all their templates.
const MaxMapped = 2000

// A Match is the result of matching a topic against a template.
type Match struct {
	Type    string
	Role    Role
	Device  string // its name in the topic; Mapping.DeviceID gives its ID
	Channel string // from {channel}
	Name    string // from {event} or {command}
	Suffix  string // the last fixed level after the device, such as "data"
	Levels  string // those of + and #, with slashes
	Format  string // of the payload, if the topic states it
}

// EventName returns the name of the event, for those who keep events by name.
func (m Match) EventName() string {
	if m.IsStandard() {
		return m.Name
	}
	for _, name := range []string{m.Name, m.Channel, m.Suffix} {
		if name != "" {
			return name
		}
	}
	return "event"
}

// An entry is a template of one type.
type entry struct {
	template
	typ string
	// yields is set if a preset's template begins with the device. Such a template does not match the first levels of other types.
	yields bool
}

func (m Mapping) entry(typ string, t template) entry {
	if t.isShadowUpdate() {
		t = t.asReports(typ)
	}
	return entry{template: t, typ: typ, yields: m.Preset != "" && t.levels[0].placeholder == device}
}

// A Table is the mappings of one organisation. It is immutable. A nil Table has no types.
type Table struct {
	types   map[string]*Mapping // nil for a type without one
	entries []entry             // in the order in which they are tried
	byRoot  map[string][]entry  // for each first level that a template fixes, those that apply to it
	taken   map[string]bool     // the first levels that a template fixes, so that those which yield do not apply to them
	others  []entry             // those that apply to any other first level

	standard       auth.StandardTopics
	onlyStandard   bool
	grantTemplates []auth.Template

	decoders decoder.Set
	sharing  map[string][]string // see Sharing

	discovers    bool
	stateFilters []topic.Filter
	shadowTypes  []string
	ingest       []topic.Filter
	unprefixed   []string // of the presets of types with a prefix
	nearMisses   []NearMiss
}

// NewTable returns the table of some mappings, without standard topics. It refuses mappings that are
// malformed, but does not look for overlaps: see Check.
func NewTable(types map[string]*Mapping) (*Table, error) {
	t := &Table{types: types, byRoot: map[string][]entry{}}
	t.sharing = t.findSharing()
	for _, typ := range t.Mapped() {
		if t.First(typ) != typ {
			continue
		}
		templates, mistakes := types[typ].parse()
		if len(mistakes) > 0 {
			return nil, errs.While("read the mapping of "+typ, mistakes[0])
		}
		preset, _ := PresetNamed(types[typ].Preset)
		t.discovers = t.discovers || preset.Discovers
		t.nearMisses = append(t.nearMisses, nearMissesOf(typ, types[typ])...)
		if types[typ].Prefix != "" {
			t.unprefixed = append(t.unprefixed, preset.Unprefixed...)
		}
		for _, x := range templates {
			t.entries = append(t.entries, types[typ].entry(typ, x))
			if x.isIngest() {
				t.ingest = append(t.ingest, x.filter)
			}
			if x.role == State {
				t.stateFilters = append(t.stateFilters, x.filter)
			}
		}
		if types[typ].AWSShadow {
			t.shadowTypes = append(t.shadowTypes, typ)
		}
	}
	t.indexByRoot()
	t.grantTemplates = t.newGrantTemplates()
	return t, nil
}

// indexByRoot fills byRoot, others and taken.
func (t *Table) indexByRoot() {
	t.taken = map[string]bool{}
	for _, e := range t.entries {
		if root, fixed := e.root(); fixed {
			t.byRoot[root], t.taken[root] = nil, t.taken[root] || e.role != Ignore
		}
	}
	for _, e := range t.entries {
		if root, fixed := e.root(); fixed {
			t.byRoot[root] = append(t.byRoot[root], e)
			continue
		}
		t.others = append(t.others, e)
		for root := range t.byRoot {
			if !e.yields || !t.taken[root] {
				t.byRoot[root] = append(t.byRoot[root], e)
			}
		}
	}
}

// Check refuses the mapping of a type if one of its topics could also be another type's.
func (t *Table) Check(typ string) error {
	if n := len(t.Mapped()); n > MaxMapped {
		return errs.E(errs.Invalid, "an organisation may have %d types with a mapping; let one type have several templates", MaxMapped)
	}
	for _, mine := range t.entries {
		if mine.typ != t.First(typ) || mine.role == Ignore {
			continue
		}
		if err := t.checkStandard(mine); err != nil {
			return err
		}
		for _, other := range t.entries {
			if other.typ != mine.typ && other.role != Ignore && conflict(mine, other) {
				return errs.E(errs.Conflict, "%s: %s overlaps the %s template %s of type %s: both match %s; %s",
					mine.role, safetext.Quote(mine.text), other.role, safetext.Quote(other.text), other.typ,
					safetext.Quote(example(mine.template, other.template)), t.overlapRemedy(typ, other.typ))
			}
		}
	}
	return nil
}

func conflict(a, b entry) bool {
	_, aFixed := a.root()
	_, bFixed := b.root()
	if a.yields && bFixed || b.yields && aFixed {
		return false
	}
	return a.filter.Overlaps(b.filter)
}

// Mapped returns the sorted types that have a mapping.
func (t *Table) Mapped() []string {
	if t == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.types)), func(typ string) bool { return t.types[typ] == nil })
}

// Of returns the mapping of a type, or nil. Do not modify it.
func (t *Table) Of(typ string) *Mapping {
	if t == nil {
		return nil
	}
	return t.types[typ]
}

// HasDevices reports whether any topic can belong to a device.
func (t *Table) HasDevices() bool { return !t.Standard().Empty() || len(t.Mapped()) > 0 }

// IsDevice reports whether a source of readings is a device, as TYPE:ID, and not a topic.
func (t *Table) IsDevice(source string) bool {
	if t == nil || t.onlyStandard {
		return t != nil
	}
	typ, id, _ := strings.Cut(source, ":")
	id, _ = CutFormer(id)
	_, exists := t.types[typ]
	if t.standard.All { // then the table knows only the types with a mapping
		exists = auth.CheckName("", typ) == nil
	}
	return exists && auth.CheckDeviceID("", id) == nil
}

// Match returns the meaning of a topic, and reports whether any template matches it.
func (t *Table) Match(name topic.Name) (Match, bool) {
	switch {
	case t == nil:
		return Match{}, false
	case t.onlyStandard || t.IsStandard(name):
		return matchStandard(name.String())
	}
	root, _, _ := strings.Cut(name.String(), "/")
	var ignored Match
	for _, e := range t.candidates(root) {
		if e.typ == ignored.Type || !e.filter.Match(name) {
			continue
		}
		m := e.read(name.String())
		m.Type = e.typ
		if m.Role != Ignore {
			return m, true
		}
		ignored = m // a type's ignore list takes topics away from that type alone
	}
	return ignored, ignored.Role == Ignore
}

// Event returns the match of an event's topic, with the device's ID in place of its name.
func (t *Table) Event(name topic.Name) (Match, bool) {
	m, ok := t.Match(name)
	if !ok || m.Role != Events {
		return Match{}, false
	}
	if !t.onlyStandard && !t.IsStandard(name) {
		m.Device, ok = t.types[m.Type].DeviceID(m.Device)
	}
	return m, ok
}

// candidates returns the entries that may match a topic with a first level.
func (t *Table) candidates(root string) []entry {
	if entries, ok := t.byRoot[root]; ok {
		return entries
	}
	return t.others
}

// Filters returns the filters to subscribe to for everything that the types send on the topics of their mappings.
func (t *Table) Filters() []string {
	if t.Discovers() {
		return t.AllFilters()
	}
	return t.filters("+", Events, Presence, Metadata)
}

// Discovers reports whether a topic that no template matches may still belong to a device.
func (t *Table) Discovers() bool { return t != nil && t.discovers }

// MetadataFilters returns the filters of the topics that describe devices.
func (t *Table) MetadataFilters() []string { return t.filters("+", Metadata) }

// EventFilters returns the filters to subscribe to for the events of a type or, with "+", of all types.
func (t *Table) EventFilters(typ string) []string {
	return append(t.filters(typ, Events), t.standardEvents(typ)...)
}

// UsualEventFilters is EventFilters without the standard events of the types that have a mapping, for suggestions to people.
func (t *Table) UsualEventFilters(typ string) []string {
	usesStandard := t.UsesStandard(typ)
	if typ == "+" {
		usesStandard = t.Standard().All || slices.ContainsFunc(slices.Collect(t.Standard().Types.All()), t.UsesStandard)
	}
	if usesStandard {
		return t.EventFilters(typ)
	}
	return t.MappedEventFilters(typ)
}

// MappedEventFilters is EventFilters without the standard events.
func (t *Table) MappedEventFilters(typ string) []string { return t.filters(typ, Events) }

// HasEvent reports whether an event of a type can have a name, as Match.EventName gives it.
func (t *Table) HasEvent(typ, name string) bool {
	if t.Of(typ) == nil {
		return t.UsesStandard(typ)
	}
	for _, e := range t.entries {
		if e.typ != t.First(typ) || e.role != Events {
			continue
		}
		if slices.ContainsFunc(e.levels, func(l level) bool { return l.placeholder == event || l.placeholder == channel }) {
			return true
		}
		sample, err := topic.ParseName(example(e.template, e.template))
		if err != nil {
			continue
		}
		match, ok := t.Match(sample)
		if ok && match.EventName() == name {
			return true
		}
	}
	return false
}

func (t *Table) filters(typ string, roles ...Role) []string {
	if t == nil {
		return nil
	}
	var filters []string
	for _, e := range t.entries {
		if (typ == "+" || e.typ == t.First(typ)) && slices.Contains(roles, e.role) {
			filters = append(filters, e.filter.String())
		}
	}
	if slices.Contains(roles, Metadata) {
		filters = append(filters, t.unprefixed...)
	}
	return filters
}

// Equal reports whether two tables have the same types, mappings and decoders.
func (t *Table) Equal(other *Table) bool {
	if t == nil || other == nil {
		return t == other
	}
	if t.onlyStandard != other.onlyStandard || t.standard.All != other.standard.All {
		return false
	}
	if !slices.Equal(slices.Collect(t.standard.Types.All()), slices.Collect(other.standard.Types.All())) {
		return false
	}
	return t.decoders.Equal(other.decoders) && reflect.DeepEqual(t.types, other.types)
}
