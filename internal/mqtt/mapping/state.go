package mapping

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// The last levels of the topics of desired state.
const (
	StateDelta    = "delta"    // the server sends what differs
	StateDesired  = "desired"  // the server sends all desired values
	StateReported = "reported" // the device reports
)

const shadowRoot = "$aws/things/"

var (
	standardState = topic.MustFilters("iot-2/type/+/id/+/state/", StateDelta, StateDesired, StateReported)

	// ShadowDeltas matches the topics on which AWS's shadow service sends differences.
	ShadowDeltas = topic.MustFilters(ShadowPrefix("+"), "update/delta")[0]

	// NamedShadowDeltas does so for named shadows.
	NamedShadowDeltas = topic.MustFilters(ShadowPrefix("+"), "name/+/update/delta")[0]

	// shadowOperations end the topics of requests.
	shadowOperations = []string{"get", "update", "delete", "name/+/get", "name/+/update", "name/+/delete"}
)

// stateTemplates returns the templates below the mapping's State.
func (m Mapping) stateTemplates() []string {
	if m.State == "" {
		return nil
	}
	prefix := strings.TrimSuffix(m.State, "/") + "/"
	return []string{prefix + StateDelta, prefix + StateDesired, prefix + StateReported}
}

func (t template) lastLevel() string { return t.levels[len(t.levels)-1].text }

// StateTopic returns a device's topic with a last level, such as StateDelta, and the levels that name
// the device in it. name is the device's name in topics. Without such a topic, it returns the zero Name.
func (t *Table) StateTopic(typ, name, last string) (_ topic.Name, deviceLevels []int) {
	if t.UsesStandard(typ) {
		filled, _ := topic.ParseName("iot-2/type/" + typ + "/id/" + name + "/state/" + last) // zero with an error
		return filled, nil
	}
	id, _ := t.deviceID(typ, name)
	for _, x := range t.templatesOf(typ, State) {
		filled, ok := x.fill(name, "")
		if !ok || x.lastLevel() != last {
			continue
		}
		if match, ok := t.MatchState(filled); ok && match.Type == typ && match.Device == id {
			return filled, x.deviceLevels()
		}
	}
	return topic.Name{}, nil
}

// MatchState returns the match of a topic of desired state, with the device's ID in place of its
// name, and with the last level as its Suffix.
func (t *Table) MatchState(name topic.Name) (Match, bool) {
	if t.IsStandard(name) {
		if !slices.ContainsFunc(standardState, func(f topic.Filter) bool { return f.Match(name) }) {
			return Match{}, false
		}
		l := strings.Split(name.String(), "/")
		return Match{Type: l[2], Role: State, Device: l[4], Suffix: l[6]}, true
	}
	m, ok := t.Match(name)
	if !ok || m.Role != State {
		return Match{}, false
	}
	m.Device, _ = t.deviceID(m.Type, m.Device) // no device has the empty ID of an invalid name
	return m, true
}

// StateFilters returns the filters of all topics of desired state, except those of shadows. Do not modify them.
func (t *Table) StateFilters() []topic.Filter {
	if t.Standard().Empty() {
		return t.MappedStateFilters()
	}
	return slices.Concat(t.stateFilters, standardState)
}

// MappedStateFilters is StateFilters without the standard topics.
func (t *Table) MappedStateFilters() []topic.Filter {
	if t == nil {
		return nil
	}
	return t.stateFilters
}

// ShadowTypes returns the sorted types whose devices have AWS's shadow topics. Do not modify them.
func (t *Table) ShadowTypes() []string {
	if t == nil {
		return nil
	}
	return t.shadowTypes
}

// ShadowPrefix returns the prefix of the topics of a thing's shadow.
func ShadowPrefix(thing string) string { return shadowRoot + thing + "/shadow/" }

// ShadowRequest reads the topic of a request to a shadow, if any type has shadows. The operation is
// the rest of the topic, such as "update" or "name/wifi/get".
func (t *Table) ShadowRequest(name topic.Name) (thing, operation string, ok bool) {
	if len(t.ShadowTypes()) == 0 || !slices.ContainsFunc(auth.ShadowRequests, func(f topic.Filter) bool { return f.Match(name) }) {
		return "", "", false
	}
	return strings.Cut(strings.TrimPrefix(name.String(), shadowRoot), "/shadow/")
}

// ShadowTopics returns the rules that allow a device its own shadows and jobs.
// It returns none unless the device's type has shadows.
func (t *Table) ShadowTopics(typ, id string) []auth.Rule {
	if m := t.Of(typ); m == nil || !m.AWSShadow || auth.CheckDeviceID("", id) != nil {
		return nil
	}
	rules := jobRules(id)
	for _, f := range topic.MustFilters(ShadowPrefix(id), shadowOperations...) {
		rules = append(rules, auth.Rule{Action: auth.Publish, Filter: f})
	}
	return append(rules,
		auth.Rule{Action: auth.Subscribe, Filter: topic.MustFilters(ShadowPrefix("+"), "#")[0]},
		auth.Rule{Action: auth.Receive, Filter: topic.MustFilters(ShadowPrefix(id), "#")[0]},
	)
}
