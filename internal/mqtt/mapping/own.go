package mapping

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// OwnTopics returns the rules that allow a device its own topics and no other device's.
// It may publish on all but its commands and desired state, and receive all of them. It may subscribe to
// anything below its name, as firmware likes to, and still receives only those.
func (t *Table) OwnTopics(typ, id string) []auth.Rule {
	if t.Of(typ) == nil {
		return nil
	}
	var rules []auth.Rule
	allow := func(action auth.Action, f topic.Filter) {
		rule := auth.Rule{Action: action, Filter: f}
		if !slices.Contains(rules, rule) {
			rules = append(rules, rule)
		}
	}
	for _, e := range t.entries {
		if e.typ != t.First(typ) || strings.HasPrefix(e.text, reportRoot) {
			continue
		}
		own, ok := e.forDevice(id)
		if !ok || t.reachesOthers(e, own) {
			continue
		}
		if e.direction() != auth.ToDevice {
			allow(auth.Publish, own.filter)
		}
		allow(auth.Receive, own.filter)
		allow(auth.Subscribe, below(own, slices.Max(e.deviceLevels())))
	}
	for _, f := range t.commonTopics(typ) {
		allow(auth.Publish, f)
	}
	return rules
}

// commonTopics returns the Common topics of a type's preset, unless a template gives them to a device.
func (t *Table) commonTopics(typ string) []topic.Filter {
	preset, _ := PresetNamed(t.Of(typ).Preset)
	var filters []topic.Filter
	for _, text := range preset.Common {
		f, err := topic.ParseFilter(text)
		if err != nil {
			continue
		}
		root, _, _ := strings.Cut(text, "/")
		taken := slices.ContainsFunc(t.candidates(root), func(e entry) bool { return e.role.ofDevices() && !e.yields && e.filter.Overlaps(f) })
		if !taken {
			filters = append(filters, f)
		}
	}
	return filters
}

// reachesOthers reports whether own, the template of e for one device, has topics that do not belong
// to that device. Check rules that out, except for ignore lists and presets' first levels.
func (t *Table) reachesOthers(e entry, own template) bool {
	return slices.ContainsFunc(t.entries, func(other entry) bool {
		sameDevice := other.typ == e.typ && slices.Equal(other.deviceLevels(), e.deviceLevels())
		if sameDevice || other.role == Ignore || !other.filter.Overlaps(own.filter) {
			return false
		}
		_, fixed := e.root()
		return !other.yields || !fixed || e.role == Ignore
	})
}

// below returns the filter for all topics that begin like t up to a level.
func below(t template, last int) topic.Filter {
	f, err := topic.ParseFilter(strings.Join(t.filterLevels()[:last+1], "/") + "/#")
	if err != nil {
		return t.filter
	}
	return f
}
