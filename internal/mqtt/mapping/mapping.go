// Package mapping says which device a topic belongs to.
//
// A device type has a Mapping: templates for the topics of its events, presence and
// commands. A Table holds the mappings of one organisation, and promises that no topic
// belongs to two devices. It also carries the types' decoders to all who read events.
// The package is pure, and grants nothing.
package mapping

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// Limits of a mapping.
const (
	DefaultRegister = MaxRegister
	MaxRegister     = 1_000_000
	MinOfflineAfter = 5 * time.Second
	MaxOfflineAfter = 90 * 24 * time.Hour

	maxTemplates = 20 // of each role
	maxText      = 100
)

// A Mapping says how the devices of a type appear on MQTT. It is stored as JSON.
type Mapping struct {
	// Preset names the payload format. Its templates were copied into the lists below.
	Preset string `json:"preset,omitempty"`
	// Prefix is the levels with which the preset's topics begin, without a final slash.
	Prefix string `json:"prefix,omitempty"`

	Events   []string `json:"events,omitempty"`
	Presence []string `json:"presence,omitempty"`
	Commands []string `json:"commands,omitempty"`
	Replies  []string `json:"replies,omitempty"`
	Metadata []string `json:"metadata,omitempty"`
	Ignore   []string `json:"ignore,omitempty"`

	// State is the template with which the topics of desired state begin, such as site/state/{device}.
	State string `json:"state,omitempty"`
	// AWSShadow gives each device the topics of AWS IoT's shadow service, with its ID as the thing's name.
	AWSShadow bool `json:"aws_shadow,omitempty"`

	// Online and Offline are the payloads on a presence topic, if they are not the usual words.
	Online  string `json:"online,omitempty"`
	Offline string `json:"offline,omitempty"`
	// OfflineAfter, unless it is 0, is the silence after which a device is offline. Its connection then does not decide that.
	OfflineAfter time.Duration `json:"offline_after_ns,omitempty"`
	// TimeField is the path of an event's time, with dots, if it is not one of the usual fields.
	TimeField string `json:"time_field,omitempty"`

	// Register is the number of devices of the type up to which unknown devices are registered automatically.
	Register int `json:"register,omitempty"`
	// Where is a condition for the new devices that the type takes. With one, it can share its topics: see Table.Sharing.
	Where string `json:"where,omitempty"`
	// Adopt names the tags that become metadata of a new device, as in tags.site.
	Adopt []string `json:"adopt,omitempty"`
	// ConvertIDs makes IDs from names that are not valid ones. See DeviceID.
	ConvertIDs bool `json:"convert_ids,omitempty"`
	// Confine limits each device's own credential to the device's topics.
	Confine bool `json:"confine,omitempty"`
}

// Check reports all that is wrong with the mapping by itself.
func (m Mapping) Check() error {
	templates, mistakes := m.parse()
	if len(mistakes) == 0 {
		mistakes = append(mistakes, m.checkOverlaps(templates))
	}
	mistakes = append(mistakes, m.checkOptions()...)
	mistakes = append(mistakes, m.checkSharing()...)
	if m.Confine {
		mistakes = append(mistakes, m.checkConfine(templates))
	}
	var texts []string
	for _, err := range mistakes {
		if err != nil {
			texts = append(texts, errs.Message(err))
		}
	}
	if len(texts) == 0 {
		return nil
	}
	return errs.E(errs.Invalid, "%s", strings.Join(texts, "; "))
}

// parse returns the templates in the order in which they are tried.
func (m Mapping) parse() (all []template, mistakes []error) {
	lists := []struct {
		role  Role
		texts []string
	}{
		{Metadata, m.Metadata}, {Ignore, m.Ignore}, {State, m.stateTemplates()},
		{Presence, m.Presence}, {Commands, m.Commands}, {Events, m.Events}, {Replies, m.Replies},
	}
	for _, list := range lists {
		if len(list.texts) > maxTemplates {
			mistakes = append(mistakes, errs.E(errs.Invalid, "%s: give at most %d templates, not %d", list.role, maxTemplates, len(list.texts)))
			continue
		}
		for _, text := range list.texts {
			t, err := parseTemplate(list.role, text)
			if err != nil {
				mistakes = append(mistakes, err)
				if list.role == State {
					break // its templates all have the same mistake
				}
				continue
			}
			all = insertByPrecedence(all, t)
		}
	}
	return all, mistakes
}

// insertByPrecedence inserts a template of devices before the first other template of devices that covers it.
// Replies come last, so that they take no topic from events.
func insertByPrecedence(all []template, t template) []template {
	if t.role == Replies {
		return append(all, t)
	}
	i := slices.IndexFunc(all, func(other template) bool {
		return t.role.ofDevices() && other.role.ofDevices() && other.filter.Covers(t.filter)
	})
	if i < 0 {
		return append(all, t)
	}
	return slices.Insert(all, i, t)
}

// checkOverlaps refuses templates that overlap, unless one is an exception from the other.
func (m Mapping) checkOverlaps(all []template) error {
	for i, first := range all {
		for _, second := range all[i+1:] {
			if !second.role.ofDevices() || !conflict(m.entry("", first), m.entry("", second)) {
				continue
			}
			if second.role == Replies {
				if err := checkReplyOverlap(first, second); err != nil {
					return err
				}
				continue
			}
			if first.filter.Covers(second.filter) && first.role != second.role {
				return second.invalid("it would never apply: topics such as %s belong to the %s template %s",
					safetext.Quote(example(first, second)), first.role, safetext.Quote(first.text))
			}
			if !isException(first, second, m.Confine) {
				return second.invalid("it overlaps the %s template %s: both match %s; make one of them more specific",
					first.role, safetext.Quote(first.text), safetext.Quote(example(first, second)))
			}
		}
	}
	return nil
}

// checkReplyOverlap lets a reply also be an event of the same device, or a topic that is not recorded.
func checkReplyOverlap(other, reply template) error {
	if other.role == Ignore || other.role == Events && slices.Equal(other.deviceLevels(), reply.deviceLevels()) {
		return nil
	}
	return reply.invalid("it overlaps the %s template %s: both match %s; give replies topics of their own",
		other.role, safetext.Quote(other.text), safetext.Quote(example(other, reply)))
}

// isException reports whether a template may take some topics away from a template of another role.
// To give them to another device, it must be the more specific of the two, and devices must not be confined.
func isException(special, general template, confined bool) bool {
	if !special.role.ofDevices() {
		return true
	}
	if special.role == general.role {
		return false
	}
	sameDevice := slices.Equal(special.deviceLevels(), general.deviceLevels())
	return sameDevice || !confined && general.filter.Covers(special.filter)
}

func (m Mapping) checkOptions() (mistakes []error) {
	invalid := func(format string, a ...any) { mistakes = append(mistakes, errs.E(errs.Invalid, format, a...)) }
	preset, known := PresetNamed(m.Preset)
	switch {
	case m.Preset != "" && !known:
		mistakes = append(mistakes, unknownPreset(m.Preset))
	case len(m.Events)+len(m.Presence) == 0 && !preset.Discovers && m.State == "" && !m.AWSShadow:
		invalid("give a preset, or a template for events or presence, such as site/{device}/data")
	case m.Preset == "" && len(m.Metadata) > 0:
		invalid("metadata: only presets read metadata; list such topics under ignore")
	case m.Preset == "" && m.Prefix != "":
		invalid("prefix: it applies to a preset; write it into your own templates")
	}
	for _, field := range []struct{ name, text string }{{"online", m.Online}, {"offline", m.Offline}, {"time_field", m.TimeField}} {
		if len(field.text) > maxText || !safetext.IsLine(field.text, maxText) {
			invalid("%s must be one line of at most %d bytes", field.name, maxText)
		}
	}
	if strings.ContainsAny(m.State, "+#") {
		invalid("state: the server publishes there, so it cannot have + or #; give a template such as site/state/{device}")
	}
	if m.Shared() && (m.State != "" || m.AWSShadow) {
		invalid("state: with the preset %s, one client speaks for many devices, and does not read desired state", m.Preset)
	}
	if !m.AWSShadow && slices.ContainsFunc(m.Events, shadowUpdate.MatchString) {
		invalid("events: a shadow's reports need aws_shadow; turn that on")
	}
	if m.Online+m.Offline != "" && len(m.Presence) == 0 {
		invalid("online and offline are payloads of a presence topic; give a template for that")
	}
	if m.Online != "" && strings.EqualFold(m.Online, m.Offline) {
		invalid("online and offline must differ")
	}
	if m.OfflineAfter != 0 && (m.OfflineAfter < MinOfflineAfter || m.OfflineAfter > MaxOfflineAfter) {
		invalid("offline_after must be from 5 seconds to 90 days, or 0 to follow connections")
	}
	if m.Register < 0 || m.Register > MaxRegister {
		invalid("register must be from 0 to %d devices, is %d", MaxRegister, m.Register)
	}
	return mistakes
}

// checkConfine makes sure that a device's topics follow from its ID.
func (m Mapping) checkConfine(all []template) error {
	if m.Shared() {
		return errs.E(errs.Invalid, "confine: with the preset %s, one client speaks for many devices; limit that client with topic rules", m.Preset)
	}
	if m.ConvertIDs {
		return errs.E(errs.Invalid, "confine: a converted id does not tell the device's topics; turn convert_ids off")
	}
	levels := 0
	for _, t := range all {
		at := t.deviceLevels()
		if len(at) == 0 {
			continue
		}
		if t.levels[at[len(at)-1]].rest || levels != 0 && len(at) != levels {
			return t.invalid("with confine, every template needs the same number of {device} levels, and none may be {device...}")
		}
		levels = len(at)
	}
	return nil
}

// Templates returns the templates of a role for one device, or nil if they do not follow from its ID.
func (m Mapping) Templates(role Role, id string) []string {
	all, mistakes := m.parse()
	if errors.Join(mistakes...) != nil || m.ConvertIDs {
		return nil
	}
	var texts []string
	for _, t := range all {
		own, ok := t.forDevice(id)
		if ok && t.role == role && !t.isShadowUpdate() {
			texts = append(texts, own.text)
		}
	}
	return texts
}
